// The address of the page. Its fragment names a source, or has a whole sandbox.

import { leaveSource, openSource, showError, showMap } from './actions.js';
import { post } from './api.js';
import { h } from './dom.js';
import { maxLinkLength, openChallenge } from './draft.js';
import { lastStep, set, state } from './state.js';
import { openEditor } from './strategy.js';
import { inBrowser } from './transport.js';
import { button } from './widgets.js';

/** Ends the request for an address that is no longer the page's. */
let restoring = new AbortController();

/** Opens what the address has. */
export async function openAddress() {
  leaveSource();
  restoring.abort();
  const { signal } = restoring = new AbortController();
  const fragment = location.hash.slice(1);
  const [, link, step = -1] = /^(.*?)(?:&step=(\d{1,9}))?$/s.exec(fragment) ?? [];
  if (!link.includes('=')) {
    const id = link.toLowerCase();
    await openSource(id, { fromAddress: true, step: Number(step) });
    if (inBrowser && !fragment) set({ tab: 'lessons', welcome: true });
    else if (fragment && state.source.id && state.source.id !== id && !signal.aborted) {
      showError(`There is no lesson or open view "${id}". If it was a recording, open its file again.`);
    }
    return;
  }
  try {
    const fields = new URLSearchParams(link);
    if (fields.has('script') || fields.has('challenge')) return await openEditor(link, Number(step), signal);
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
  if (state.draft.length > maxLinkLength) return showError('This script is too long for a link. Send it as a file.');
  if (!state.draft && !state.link) return showError(state.noLink);
  const address = new URL(location.href);
  const step = state.draft ? state.editor?.step ?? -1 : state.step < lastStep() ? state.step : -1;
  address.hash = (state.draft || state.link) + (step < 0 ? '' : `&step=${step}`);
  set({ shared: { address: address.href, copied: false } });
  // A page that came without HTTPS has no clipboard, and the user may forbid it.
  await navigator.clipboard?.writeText(address.href)
    .then(() => set({ shared: { address: address.href, copied: true } }), () => {});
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
  const content = state.draft ? 'your script'
    : `${state.editor?.shown ? 'your script, and ' : ''}this sandbox with all your changes`;
  /** @param {Event} event */
  const onfocus = event => /** @type {HTMLInputElement} */ (event.target).select();
  return h('div.notice', { id: 'shared', role: 'status' },
    h('label', {}, h('b', {}, copied ? 'Link copied. ' : 'Copy this link. '),
      inBrowser ? `It contains ${content}.`
        : 'Share only the part that starts with #. Others can append it to the URL of their own web UI.',
      h('input', { readonly: true, value: address, onfocus })),
    button('Close', () => set({ shared: null })));
}
