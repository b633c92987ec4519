// Walkthroughs: lessons that explain one step at a time, with notes on the nodes of the map.

import { goTo } from './actions.js';
import { h } from './dom.js';
import { mappedStep, state } from './state.js';
import { requestView } from './way.js';
import { button, prose } from './widgets.js';

/**
 * @param {string} title
 * @param {import('./types.js').LessonStep[]} steps
 * @param {import('./dom.js').View[]} end What follows the last step.
 */
export function walkthroughView(title, steps, end) {
  const number = Math.min(state.step, steps.length - 1);
  const step = steps[number];
  const isLast = number === steps.length - 1;
  const stages = [...new Set(steps.map(({ stage }) => stage))];
  return h('section', { id: 'lesson', tabindex: -1 },
    h('div.pager', {},
      h('p.context', {}, h('span.optional', {}, prose(title), ' · '), `Step ${number + 1} of ${steps.length}`),
      button('Back', () => goTo(state.step - 1), { 'aria-disabled': number === 0 }),
      button('Next', () => goTo(state.step + 1), { id: 'next', 'aria-disabled': isLast, class: !isLast && 'primary' })),
    h('nav', { 'aria-label': 'Stages' }, stages.map(stage =>
      button(stage, () => goTo(steps.findIndex(s => s.stage === stage)), { 'aria-current': stage === step.stage }))),
    h('div', { role: 'status' },
      h('h2', {}, step.title),
      h('p', {}, prose(step.text)),
      step.swarm && h('p.swarm', {}, h('b', {}, 'In Docker Swarm: '), step.swarm)),
    h('p.context', { key: 'source' }, 'Source: ', h('code', {}, step.source)),
    requestView(),
    isLast && end);
}

/**
 * Shows what the current step notes on a node.
 * @param {string} hostname
 */
export function noteView(hostname) {
  const note = mappedStep()?.notes?.[hostname];
  return note && h('div.note', { key: 'note' }, h('b', {}, note.title),
    h('ul', {}, (note.items ?? []).map(({ text, pending }) => h('li', { class: pending && 'pending' }, text))));
}
