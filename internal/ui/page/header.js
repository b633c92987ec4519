// The header: the source, the health of the cluster, the search and the theme.

import { openRecording, select, showError, sourcePath } from './actions.js';
import { addressOf } from './address.js';
import { get } from './api.js';
import { byID, h } from './dom.js';
import { count } from './format.js';
import { copyLink } from './link.js';
import { wrong } from './problems.js';
import { noLeader, set, state, stepAt } from './state.js';
import { noResponse } from './transport.js';
import { button, iconButton, input, menu } from './widgets.js';

export function headerView() {
  const sources = state.lesson ? [...state.catalog.sources, state.source] : state.catalog.sources;
  return [
    h('h1', {}, h('img', { src: 'icon.svg', alt: '' }), 'miniswarm'),
    menu({ id: 'source', 'aria-label': 'Source', value: state.source.id },
      sources.map(({ id, title }) => [id, title.replaceAll('`', '')]), id => location.hash = addressOf(id)),
    healthView(),
    searchView(),
    state.source.kind === 'sandbox' && button('Copy link', copyLink, { id: 'share', class: 'quiet' }),
    button('Open recording', () => byID('file').click(), { id: 'open', class: 'quiet' }),
    h('input', { id: 'file', type: 'file', hidden: true, onchange: openChosenFile }),
    iconButton('Toggle dark mode', 'M8 1a7 7 0 100 14A7 7 0 008 1zm0 1.5a5.5 5.5 0 010 11z', toggleTheme,
      { id: 'theme', class: 'quiet' }),
  ];
}

function openChosenFile() {
  const chooser = /** @type {HTMLInputElement} */ (byID('file'));
  if (chooser.files?.length) openRecording(chooser.files[0]);
  chooser.value = '';
}

function toggleTheme() {
  const { style } = document.documentElement;
  const dark = style.colorScheme ? style.colorScheme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  style.colorScheme = dark ? 'light' : 'dark';
}

function healthView() {
  if (!state.map) return null;
  const { totals, services = [] } = state.map;
  // A job misses nothing while it waits for its schedule, or runs its tasks one after another.
  const missing = services.filter(service => service.problem || !service.mode.endsWith('job'))
    .reduce((sum, service) => sum + Math.max(0, service.wanted - service.running), 0);
  const problems = [
    !stepAt(state.step)?.leader && noLeader(),
    totals.down > 0 && `${count(totals.down, 'node')} down`,
    missing > 0 && `${count(missing, 'replica')} missing`,
    Object.values(state.load?.traffic ?? {}).some(({ failed }) => failed >= 0.5) && 'requests failing',
  ].filter(Boolean).join(' · ');
  const others = wrong().problems.length;
  const isCutOff = state.problem === noResponse || state.source.kind === 'live' && state.problem;
  const text = isCutOff ? 'not connected' : problems || others > 0 && count(others, 'problem');
  return button(text || (services.length ? 'All replicas running' : 'No services'), () => select(null),
    { id: 'health', class: text ? 'bad' : 'good' });
}

/** @param {string} search */
async function find(search) {
  set({ search, matches: search.trim() ? state.matches : null });
  if (!search.trim()) return;
  const matches = await get(sourcePath('find'), { step: state.step, text: search }).catch(showError);
  if (state.search === search) set({ matches });
}

function searchView() {
  /** @param {Event} event */
  const onsubmit = async event => {
    event.preventDefault();
    await find(state.search);
    if (state.matches?.length) select(state.matches[0]);
  };
  const label = 'Find a node, service or task';
  return h('form', { role: 'search', onsubmit },
    input({ id: 'search', type: 'search', placeholder: label, 'aria-label': label, value: state.search }, find),
    state.matches && h('div.matches', {}, state.matches.length === 0 && h('p.dim', {}, 'No matches.'),
      state.matches.map(match => h('button', { type: 'button', onclick: () => select(match) },
        match.name, h('span.dim', {}, match.kind)))));
}
