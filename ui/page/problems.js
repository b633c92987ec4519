// What is wrong in a real cluster, above the map.

import { h } from './dom.js';
import { capitalized, sentence } from './format.js';
import { clock, isPresent, isSimulated, set, state } from './state.js';
import { button, link } from './widgets.js';

const firstProblems = 5;

/** Returns what has run out at present. Earlier steps have no use. */
export const loadProblems = () => isPresent() && state.load?.problems || [];

export function problemsView() {
  const { map, allProblems } = state;
  if (!map || isSimulated() || state.preview) return null;
  const problems = [...map.problems ?? [], ...loadProblems()];
  const total = problems.length + map.moreProblems;
  const shown = allProblems ? problems : problems.slice(0, firstProblems);
  return total > 0 && h('section', { id: 'problems', 'aria-label': 'Problems' },
    h('h2', {}, isPresent() ? 'Wrong now' : `Wrong at ${clock(state.step)}`),
    h('ul', {}, shown.map(({ about, text, advice }) => h('li', {},
      about && [link(about.kind, about.id, about.name), ': '], sentence(text),
      advice && h('span.dim', {}, ' ', capitalized(advice))))),
    total > firstProblems && button(allProblems ? 'Show fewer' : `Show all ${total}`,
      () => set({ allProblems: !allProblems }), { class: 'link' }),
    allProblems && map.moreProblems > 0 && h('span.dim', {}, ` · ${map.moreProblems} more are not listed`));
}
