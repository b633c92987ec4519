// Opens the address of the page, and shares it.

import { leaveSource, openSource, showError, showMap } from './actions.js';
import { address, addressOf, opensEditor } from './address.js';
import { post } from './api.js';
import { h } from './dom.js';
import { maxLinkLength, openChallenge } from './draft.js';
import { watch } from './lessons.js';
import { lastStep, set, state } from './state.js';
import { openEditor } from './strategy.js';
import { inBrowser } from './transport.js';
import { button } from './widgets.js';

/** Ends the request for an address that is no longer the page's. */
let restoring = new AbortController();

/**
 * Opens what an address has. The page's own may have been overwritten since, by a lesson that was still playing.
 * @param {string} url
 */
export async function openAddress(url) {
  leaveSource();
  restoring.abort();
  const { signal } = restoring = new AbortController();
  const fragment = new URL(url).hash.slice(1);
  const [, link, step = -1] = /^(.*?)(?:&step=(\d{1,9}))?$/s.exec(fragment) ?? [];
  const id = link.split('&')[0].toLowerCase();
  if (!id.includes('=')) {
    await openSource(id, { fromAddress: true, step: Number(step), place: fragment });
    if (signal.aborted) return;
    if (state.part > 0 || state.prediction) watch();
    const isUnknown = fragment && state.source.id && state.source.id !== id;
    if (!isUnknown && opensEditor(state.source.link)) return location.replace(`#${addressOf(state.source.id)}`);
    if (inBrowser && !fragment) set({ tab: 'lessons', welcome: true });
    else if (isUnknown) {
      showError(`There is no lesson or open view "${id}". If it was a recording, open its file again.`);
    }
    return;
  }
  try {
    if (opensEditor(link)) return await openEditor(link, Number(step), signal);
    await openSource(await post('link', {}, new Blob([link]), signal), { fromAddress: true, step: Number(step) });
  } catch (error) {
    if (signal.aborted) return;
    await openSource('', { fromAddress: true });
    showError(error);
  }
}

/** Copies the address, with the step if that is not the last. */
export async function copyLink() {
  showMap();
  if (state.noLink) return showError(state.noLink);
  if (address().length > maxLinkLength) return showError('This script is too long for a link. Send it as a file.');
  const step = state.editor?.pending ? state.editor.step : state.step < lastStep() ? state.step : -1;
  const { href } = new URL(`#${address()}${step < 0 ? '' : `&step=${step}`}`, location.href);
  set({ shared: { address: href, copied: false } });
  // A page that came without HTTPS has no clipboard, and the user may forbid it.
  await navigator.clipboard?.writeText(href)
    .then(() => set({ shared: { address: href, copied: true } }), () => {});
}

/** Greets a visitor of the site who came without a link. */
export const welcomeView = () => state.welcome && state.tab === 'lessons' && h('p.notice', {},
  h('span', {}, h('b', {}, 'A simulated cluster with a real scheduler. '),
    'Choose a replica to learn why it is there.'),
  h('span.actions', {}, button('Write a strategy', () => openChallenge(state.catalog.challenges[0].id)),
    button('First lesson', () => openSource(state.catalog.lessons[0].id), { class: 'primary' })));

export function sharedView() {
  if (!state.shared) return null;
  const { address, copied } = state.shared;
  const content = `${state.editor ? 'your script, and ' : ''}this sandbox with all your changes`;
  /** @param {Event} event */
  const onfocus = event => /** @type {HTMLInputElement} */ (event.target).select();
  return h('div.notice', { id: 'shared', role: 'status' },
    h('label', {}, h('b', {}, copied ? 'Link copied. ' : 'Copy this link. '),
      inBrowser ? `It contains ${content}.`
        : 'Share only the part that starts with #. Others can append it to the URL of their own web UI.',
      h('input', { readonly: true, value: address, onfocus })),
    button('Close', () => set({ shared: null })));
}
