// The script in the strategy editor, and the addresses that hold it.

import { writeAddress } from './address.js';
import { byID } from './dom.js';
import { set, state } from './state.js';

/** @typedef {import('./types.js').Editor} Editor */

export const maxLinkLength = 8000;

/** @param {string} id */
export const openChallenge = id => location.hash = `challenge=${id}&seed=1`;

/** @param {Partial<Editor>} changes */
export const update = changes => state.editor && set({ editor: { ...state.editor, ...changes } });

/** The fragment that typing wrote last. More typing replaces it, so that an edit is one entry for the back button. */
let typed = '';

/** Browsers refuse to change the address as often as a held key repeats. */
const pauseMilliseconds = 350;
let pausing = false, edited = false;

/** Keeps the draft in the address, where a reload finds it. */
function keepDraft() {
  if (pausing || !edited) return;
  edited = false;
  if (!state.editor || state.editor.signal.aborted) return;
  writeAddress(location.hash === typed);
  typed = location.hash;
  pausing = true;
  setTimeout(() => {
    pausing = false;
    keepDraft();
  }, pauseMilliseconds);
}

/** Writes the address at once. The next edit gets an entry of its own. */
export function endEdit() {
  writeAddress(location.hash === typed);
  typed = '';
  edited = false;
}

/** @param {string} script */
export function edit(script) {
  update({ script, pending: '', step: -1, mistake: undefined });
  set({ shared: null });
  edited = true;
  keepDraft();
}

/**
 * Replaces the script as typing would, so that Ctrl+Z brings the old one back.
 * @param {string} script
 */
export function replaceScript(script) {
  const area = /** @type {HTMLTextAreaElement} */ (byID('script'));
  area.focus();
  area.select();
  if (!document.execCommand('insertText', false, script)) edit(script);
}

/**
 * Shows the script of the editor on another seed.
 * @param {Editor} editor
 * @param {number} seed
 */
export const watchSeed = ({ challenge, script }, seed) =>
  location.hash = `challenge=${challenge?.id}&seed=${seed}&${new URLSearchParams({ script })}`;
