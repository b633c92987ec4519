// The simulated traffic above the map: what arrives at each service, what becomes of it, and a slider that changes it.

import { playChange, select, showError, sourcePath } from './actions.js';
import { post } from './api.js';
import { h } from './dom.js';
import { millis, percent, whole } from './format.js';
import { lastStep, set, state } from './state.js';
import { button, colorClass, input, isLimit, swatch } from './widgets.js';

/** @typedef {import('./types.js').Traffic} Traffic */

/** The positions of the slider. */
const levels = [0, ...[10, 100, 1e3, 1e4].flatMap(power => [1, 1.5, 2, 3, 4, 5, 6, 8].map(n => n * power)), 1e5];
const maxRows = 4;
/** Keys that follow each other within this many milliseconds are one change. */
const keyPause = 600;

let timer = 0;

export function trafficView() {
  const traffic = state.load?.traffic;
  if (!traffic || state.preview) return null;
  const services = (state.map?.services ?? []).filter(({ id }) => traffic[id]);
  const shown = services.filter(({ id }, i) => i < maxRows || id === state.selection?.id);
  return h('section', { id: 'traffic', 'aria-label': 'Traffic', class: state.playing && 'playing' },
    shown.map(service => row(service, traffic[service.id])),
    state.source.kind === 'sandbox' && !state.playing && state.step < lastStep() &&
      h('p.warn', {}, 'Moving a slider replaces the later steps of the timeline.'),
    services.length > shown.length &&
      h('p.dim', {}, `and ${services.length - shown.length} more: select a service to see its traffic`));
}

/** @param {import('./types.js').Service} service @param {Traffic} traffic */
function row({ id, name, color }, traffic) {
  const { kind, cost, answered, failed } = traffic;
  const level = state.dragged?.service === id ? state.dragged.level : traffic.level;
  const unit = kind === 'users' ? `user${level === 1 ? '' : 's'}` : 'requests/s';
  const verdict = state.load?.services[id].verdict ?? 'unknown';
  const fails = failed >= 0.5;
  return h('div.flow', { key: id, class: colorClass(color) },
    h('div.source', {}, figure(whole(level), [unit, ' for ', swatch(color), name]),
      state.source.kind === 'sandbox' && slider(id, kind, level, `${unit} for ${name}`)),
    h('div.stream', { title: `A request costs ${cost} of CPU time`, class: answered + failed === 0 && 'dry' },
      h('i', { style: `width:${percent(answered, answered + failed)}` }), fails && h('i.lost')),
    h('div.results', {},
      figure(whole(answered), 'responses/s'),
      figure(whole(failed), 'failed/s', fails && 'bad'),
      figure(answered > 0 ? millis(traffic.millis) : '–', 'per response', traffic.millis >= 1000 && 'warn'),
      h('div.figure', {}, button(verdict, () => select({ kind: 'service', id }),
        { class: `link ${isLimit(verdict) ? 'bad' : ''}`, title: 'Show the reason and the charts' }),
      h('span.dim', {}, 'diagnosis'))));
}

/** @param {string} value @param {import('./dom.js').Child} caption @param {string|false} [tone] */
const figure = (value, caption, tone) =>
  h('div.figure', {}, h('b', { class: tone }, value), h('span.dim', {}, caption));

/**
 * While the slider moves, only its number follows. The sandbox gets one change, when the gesture has ended.
 * @param {string} service @param {Traffic['kind']} kind @param {number} level @param {string} label
 */
function slider(service, kind, level, label) {
  const position = levels.filter(l => l <= level).length - 1;
  const ended = () => {
    clearTimeout(timer);
    timer = setTimeout(commit, keyPause, kind);
  };
  return input({
    type: 'range', name: 'level', min: 0, max: levels.length - 1, value: position,
    'aria-label': label, 'aria-valuetext': whole(level),
    onchange: ended, onpointerup: ended, // a drag that returns to its start is no change event
  }, position => {
    clearTimeout(timer);
    set({ dragged: { service, level: levels[Number(position)] }, playing: false });
  });
}

/** @param {Traffic['kind']} kind */
async function commit(kind) {
  const { dragged, step } = state;
  if (!dragged || dragged.level === state.load?.traffic?.[dragged.service]?.level) return set({ dragged: null });
  try {
    await post(sourcePath('apply'), { step }, { kind, service: dragged.service, [kind]: String(dragged.level) });
    await playChange();
  } catch (error) {
    showError(error);
  }
  if (state.dragged === dragged) set({ dragged: null });
}
