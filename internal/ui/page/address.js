// The address of the page. Its fragment holds what is on screen: a source, a place in a lesson, or a whole sandbox.

import { state } from './state.js';

/** Returns the link that restores the map of a sandbox, '' if there is none. */
export const sandboxLink = () => state.editor?.pending || state.link || state.editor?.start || '';

/** @param {string} link @param {string} draft The text of the editor. */
export const withDraft = (link, draft) => `${link}&${new URLSearchParams({ draft })}`;

/** @param {string} link */
export const opensEditor = link => /(^|&)(script|draft|challenge)=/.test(link);

/** Returns the fragment for what is on screen. */
export function address() {
  const { source, lesson, part, prediction, editor } = state;
  if (lesson?.steps) return `${source.id}&step=${state.step + 1}`;
  if (lesson?.parts) {
    const answer = lesson.parts[part].choices.indexOf(prediction) + 1;
    return source.id + (part > 0 ? `&question=${part + 1}` : '') + (answer > 0 ? `&answer=${answer}` : '');
  }
  const link = sandboxLink();
  const isEdited = editor && editor.script !== (new URLSearchParams(link).get('script') ?? editor.preset);
  return isEdited ? withDraft(link, editor.script) : link || source.id;
}

/**
 * Returns the place in a lesson that the fields of an address name. They count from 1.
 * @param {import('./types.js').Lesson} lesson @param {URLSearchParams} fields
 * @returns {Partial<typeof state>}
 */
export function placeIn({ parts }, fields) {
  /** @param {string} name */
  const index = name => Math.max(0, parseInt(fields.get(name) ?? '') || 0) - 1;
  if (!parts) return { step: Math.max(0, index('step')) };
  const part = Math.max(0, Math.min(parts.length - 1, index('question')));
  return { part, prediction: parts[part].choices[index('answer')] ?? '' };
}

/**
 * The latest address of each source, which also has the text of its editor.
 * @type {Map<string, string>}
 */
const latest = new Map();

/** @param {string} id */
export const addressOf = id => latest.get(id) || state.catalog.sources.find(source => source.id === id)?.link || id;

/**
 * Each source, and each change of a sandbox, becomes an entry for the back button, unless it replaces the last. The
 * entry remembers which script has run, so that a reload need not ask for it again.
 */
export function writeAddress(replaces = false) {
  const fragment = `#${address()}`, ran = state.editor?.shown ?? history.state?.ran;
  latest.set(state.source.id, fragment.slice(1));
  // A shared link keeps the step at which it opens.
  const isCurrent = location.hash === fragment || location.hash.replace(/&step=\d+$/, '') === fragment;
  if (!isCurrent) history[replaces ? 'replaceState' : 'pushState']({ ran }, '', fragment);
  else if (ran !== history.state?.ran) history.replaceState({ ran }, '');
}
