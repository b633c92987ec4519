// What is wrong in a real cluster, above the map.

import { h } from './dom.js';
import { capitalized, sentence } from './format.js';
import { clock, isPresent, isSimulated, set, state } from './state.js';
import { button, link } from './widgets.js';

const firstProblems = 5;

/** Returns what is wrong. The leader's list is of the present; for earlier steps the map tells what it can. */
export function wrong() {
  const { map } = state, load = isPresent() ? state.load : null;
  if (load?.listed) return { problems: load.problems ?? [], more: load.moreProblems ?? 0 };
  return { problems: [...map?.problems ?? [], ...load?.problems ?? []], more: map?.moreProblems ?? 0 };
}

/**
 * Says why a service lacks replicas, if anything is known.
 * @param {import('./types.js').Service} service
 */
export const problemOf = ({ id, problem, running, wanted }) =>
  problem || running < wanted && wrong().problems.find(({ about }) => about?.id === id)?.text || '';

/**
 * Returns the text of a problem, with a link to its node or service.
 * @param {import('./types.js').Problem} problem
 */
function linkedText({ about, text }) {
  const words = sentence(text).split(/([ :,])/);
  if (!about) return sentence(text);
  const at = words.indexOf(about.name), name = link(about.kind, about.id, about.name);
  return at < 0 ? [name, ': ', words.join('')] : [words.slice(0, at).join(''), name, words.slice(at + 1).join('')];
}

export function problemsView() {
  const { map, allProblems } = state;
  if (!map || isSimulated()) return null;
  const { problems, more } = wrong();
  const total = problems.length + more;
  const shown = allProblems ? problems : problems.slice(0, firstProblems);
  return total > 0 && h('section', { id: 'problems', 'aria-label': 'Problems' },
    h('h2', {}, isPresent() ? 'Problems' : `Problems at ${clock(state.step)}`),
    h('ul', {}, shown.map(problem => h('li', {}, linkedText(problem),
      problem.advice && h('span.dim', {}, ' ', capitalized(problem.advice))))),
    total > firstProblems && button(allProblems ? 'Show fewer' : `Show all ${total}`,
      () => set({ allProblems: !allProblems }), { class: 'link' }),
    allProblems && more > 0 && h('span.dim', {}, ` · ${more} more are not listed`));
}
