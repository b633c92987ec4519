// Why here? The scheduler's decision about one task: a sentence first, then the filters and the ranking.

import { goTo, load } from './actions.js';
import { h } from './dom.js';
import { count, sentence } from './format.js';
import { clock, set, state } from './state.js';
import { bar, button, input, link, more, swatch } from './widgets.js';

/** @typedef {import('./types.js').TaskDetails} TaskDetails */

/** @param {TaskDetails} details */
export function whyView(details) {
  const { task, placedAt, candidates = [] } = details;
  const [smallest, ...others] = details.alternatives ?? [];
  const scored = candidates.some(({ score }) => score);
  const headings = ['Rank', 'Node', ...scored ? ['Score'] : ['This service', 'All tasks']];
  const answer = [
    h('p.context', {}, swatch(task.color), link('service', task.service, details.serviceName),
      task.status !== task.observed && ` · ${task.status}`,
      placedAt >= 0 && [' · ', button(`placed at ${clock(placedAt)}`, () => goTo(placedAt), { class: 'link' })]),
    h('p.context', { id: 'states' }, 'Desired state: ', h('b', {}, task.desired),
      ' · observed state: ', h('b', {}, task.observed)),
    h('h2', {}, task.node ? `Why is ${task.name} on ${task.node}?` : `Why is ${task.name} not scheduled?`),
    h('p.answer', {}, sentence(details.answer)),
    task.node && task.error && h('p.callout.problem', {}, task.error),
    details.note && h('p.dim', {}, details.note),
    smallest && h('div.callout', { key: 'alternatives' },
      h('b', {}, task.node ? 'What would have changed it' : 'How to get it scheduled'),
      sentence(smallest),
      others.length > 0 && h('details', {}, h('summary.dim', {}, count(others.length, 'other way')),
        others.map(text => h('p', {}, sentence(text))))),
  ];
  return details.nodes === 0 ? answer : [
    ...answer,
    h('h3', {}, '1. Filters exclude nodes'),
    filterCounts(details),
    details.candidates?.some(node => node.filters.some(({ filter }) => filter === 'memory')) &&
      h('p.dim', {}, 'The filter "memory" counts what replicas are measured to use. Swarm has no such filter.'),
    h('h3', {}, '2. The rest are ranked', placedAt >= 0 && ', with the values at that time'),
    details.walk && walkView(details.walk, details.moreWalk),
    details.nodes > 12 && input({
      type: 'search', placeholder: 'Why not on node…', 'aria-label': 'Show only these nodes', value: state.nodeFilter,
    }, nodeFilter => {
      set({ nodeFilter });
      load();
    }),
    h('table.ranking', {},
      h('thead', {}, h('tr', {}, headings.map(text => h('th', {}, text)))),
      candidates.map(candidate => candidateRows(candidate, details, scored))),
    more(details.moreCandidates),
  ];
}

/**
 * Explains why a node that does not rank first was chosen.
 * @param {NonNullable<TaskDetails['walk']>} walk @param {number} others The nodes that it leaves out.
 */
const walkView = (walk, others) => h('div.callout', { id: 'walk' }, h('b', {}, 'Why not rank 1?'),
  'The table ranks the nodes again for this task, but the scheduler ranked them only once for all new tasks. ',
  'It stays with a node until the next one is better, and goes round robin if it reaches the end. In that order, ',
  walk.map(({ node_id, hostname, tasks }) => `${hostname ?? node_id} got ${tasks}`).join(', '),
  others > 0 && `, and ${count(others, 'more node')} the rest`, '.');

/**
 * Shows how many nodes are left after each filter that excluded some.
 * @param {TaskDetails} details
 */
function filterCounts({ nodes, rejected }) {
  if (!rejected) return h('p', {}, `${count(nodes, 'node')}, none excluded.`);
  let left = nodes;
  return h('div.bars', {}, h('span', {}, 'all nodes'), bar(nodes, nodes), h('span', {}, nodes),
    rejected.map(rejection => {
      left -= rejection.nodes;
      return [
        h('span', {}, rejection.filter, h('span.bad', {}, ' −', rejection.nodes)), bar(left, nodes),
        h('span', {}, left, ' left'),
      ];
    }));
}

/** @param {import('./types.js').Candidate} node @param {TaskDetails} details @param {boolean} scored */
function candidateRows(node, { task, second, candidates = [] }, scored) {
  const result = node.node_id === task.nodeID ? 'chosen' : node.node_id === second ? 'second' : '';
  // Filters that pass without comparing numbers share one line.
  const plain = node.filters.filter(({ passed, detail }) => passed && !/\b\d/.test(detail));
  // A lesson leaves out the filters that exclude no node.
  /** @param {{filter: string}} result */
  const isShown = ({ filter }) =>
    !state.lesson || candidates.some(other => other.filters.some(f => f.filter === filter && !f.passed));
  return h('tbody', { key: node.node_id, class: result },
    h('tr', {}, h('td.dim', {}, node.rank ?? '–'),
      h('td', {}, link('node', node.node_id, node.hostname ?? node.node_id),
        node.branch && h('span.dim', {}, ` in ${node.branch.map(value => value || '(no label)').join(' / ')}`),
        result && h('span.tag', { class: result }, result)),
      scored ? h('td', {}, h('b', {}, node.score ?? '–'))
        : [h('td', {}, node.service_tasks), h('td', {}, node.active_tasks)]),
    h('tr.filters', {}, h('td', { colspan: scored ? 3 : 4 },
      scored && h('span.dim', {}, `${count(node.active_tasks, 'task')}, ${node.service_tasks} of this service`),
      plain.filter(isShown).map(({ filter, detail }) => h('span.dim', { title: detail }, `✓ ${filter}`)),
      node.filters.filter(f => !plain.includes(f)).map(({ filter, passed, detail }) =>
        h('div', { class: passed ? 'dim' : 'bad' }, `${passed ? '✓' : '✕'} ${filter}: ${detail}`)),
      node.reserved_percent !== undefined && h('div', {}, `${Math.round(node.reserved_percent)}% reserved`),
      node.recent_failures > 0 && h('div.warn', {}, `${count(node.recent_failures, 'failure')} in five minutes`))));
}
