// The map: services, nodes with their tasks, and groups of nodes in a large cluster.

import { load, select } from './actions.js';
import { byID, h, memoize, render } from './dom.js';
import { count, cpus, number, whole } from './format.js';
import { animate, findMoves } from './moves.js';
import { problemOf } from './problems.js';
import { hasLoad, lessonStep, mappedStep, set, state, usageOf } from './state.js';
import { trafficView } from './traffic.js';
import { noteView } from './walkthrough.js';
import { sendersView, wayLegend } from './way.js';
import { ask } from './whatif.js';
import { button, colorClass, menu, meters, swatch } from './widgets.js';

/**
 * @typedef {import('./types.js').ClusterMap} ClusterMap
 * @typedef {import('./types.js').ClusterNode} ClusterNode
 * @typedef {import('./types.js').Task} Task
 */

const maxLargeCards = 16;
/** A replica that is busy for this percentage of the time has a queue that users notice. */
const fullFrom = 95;

/**
 * What the map was last drawn from.
 * @type {unknown[]}
 */
let drawnFrom = [];
/** @type {ClusterMap|null} */
let drawnMap = null;

/** Draws the map if it has changed, and returns whether it has. */
export function drawMap() {
  const map = state.preview?.map ?? state.map;
  const inputs = [
    map, state.selection, state.details, state.load, state.dragged, state.load && state.playing, lessonStep(),
  ];
  if (inputs.every((value, i) => value === drawnFrom[i])) return false;
  const moves = map && drawnMap ? findMoves(drawnMap, map) : [];
  render(byID('map'), map ? mapView(map) : h('p.dim', {}, 'Loading…'));
  animate(moves);
  drawnFrom = inputs;
  drawnMap = map;
  return true;
}

/** @param {ClusterMap} map */
function mapView(map) {
  const { nodes = [], waiting = [], groups, services = [] } = map;
  return [
    h('div.services', { key: 'services', role: 'group', 'aria-label': 'Services' }, services.map(serviceChip),
      !state.lesson && button('+ Service', () => ask({ kind: 'deploy' }, false), { class: 'quiet' })),
    trafficView(),
    lessonStep() ? sendersView() : toolbar(map),
    h('div', {
      id: 'nodes', class: layoutOf(map), onclick: selectClicked, onkeydown: moveFocus,
    },
    waiting.length > 0 && h('section.unplaced', { key: 'waiting' },
      h('b', {}, `${count(map.totals.waiting, 'task')} without a node`),
      h('div.tasks', {}, waiting.map((task, i) => taskTile(task, i === 0)))),
    groups ? h('div.groups', {}, groups.map(groupCard)) : sections(nodes)),
    groups ? groupLegend() : mappedStep()?.entries ? wayLegend() : taskLegend(),
    nodes.length > maxLargeCards && h('p.caption', {}, usageOf('') && !state.load?.traffic && !state.preview
      ? 'The bars of a node show its CPUs and memory: what is used, and below that what is reserved.'
      : state.load?.traffic && !state.preview ? 'The bars of a node show its busy CPUs, and what is reserved.'
      : 'The bars of a node show its reserved CPUs and memory.'),
  ];
}

/**
 * Returns the classes that say how much the map shows of each node and task.
 * @param {ClusterMap} map
 */
function layoutOf({ nodes = [], waiting = [], totals }) {
  if (nodes.length > maxLargeCards) return 'dense compact';
  if (lessonStep()) return 'named no-meters row';
  if (state.lesson && hasLoad()) return 'named narrow shares';
  if (state.lesson) return totals.memory.reserved > 0 ? 'named narrow' : 'named narrow no-meters';
  const tasks = Math.max(waiting.length, ...nodes.map(node => node.tasks?.length ?? 0));
  return tasks > 60 ? 'dense' : tasks > 12 ? 'numbered shares' : 'named';
}

/** @param {import('./types.js').Service} service */
function serviceChip(service) {
  const { id, name, color, running, wanted, update } = service;
  const problem = state.preview ? service.problem : problemOf(service);
  const selected = state.selection?.id === id;
  const used = hasLoad() && !state.preview ? state.load?.services[id]?.cpu ?? null : null;
  return h('button.chip', {
    key: id, 'aria-pressed': selected, title: problem || name,
    onclick: () => select(selected ? null : { kind: 'service', id }),
  }, swatch(color), h('b', {}, name), h('span', { class: problem ? 'bad' : 'dim' }, running, '/', wanted),
  used !== null && h('span.dim', {}, `${cpus(used)} CPU`),
  /updating|started|paused|canary/.test(update) && h('span.warn', {}, update));
}

/** @param {Partial<typeof state>} changes */
function regroup(changes) {
  set({ ...changes, preview: null });
  load();
}

/** @param {ClusterMap} map */
function toolbar({ totals, labels }) {
  const path = [count(totals.nodes, 'node'), ...state.openGroups.map(group => group.name)];
  return h('div.toolbar', { key: 'toolbar' },
    h('h2', {}, path.map((name, i) => i === path.length - 1 ? name : [
      button(name, () => regroup({ openGroups: state.openGroups.slice(0, i) }), { class: 'link' }), ' / '])),
    labels && menu({ id: 'group-by', class: 'quiet', 'aria-label': 'Group nodes', value: state.groupBy },
      [['', 'By name'], ...labels.map(label => [label, `By ${label}`])],
      groupBy => regroup({ groupBy, openGroups: [] })),
    !state.lesson && button('+ Node', () => ask({ kind: 'add' }, false), { class: 'quiet' }));
}

/** @param {ClusterNode[]} nodes */
function sections(nodes) {
  /** @param {ClusterNode} node */
  const titleOf = ({ labels = {} }) => state.groupBy &&
    (Object.hasOwn(labels, state.groupBy) ? `${state.groupBy}=${labels[state.groupBy]}` : `no ${state.groupBy}`);
  return [...new Set(nodes.map(titleOf))].sort().map(title => h('section', { key: title },
    title && h('h3', {}, title),
    h('div.nodes', {}, nodes.filter(node => titleOf(node) === title)
      .map((node, i) => nodeCard(node, i === 0, nodes.length <= maxLargeCards)))));
}

/**
 * Returns how the node fared in the decision about the selected task.
 * @param {ClusterNode} node
 */
function resultOf(node) {
  if (state.details?.kind !== 'task' || state.preview) return '';
  if (state.details.task.nodeID === node.id) return 'chosen';
  if (state.details.second === node.id) return 'second';
  return state.details.candidates?.find(c => c.node_id === node.id)?.fits === false ? 'excluded' : '';
}

/** @param {ClusterNode} node @param {boolean} tabStop @param {boolean} large */
function nodeCard(node, tabStop, large) {
  const usage = state.preview ? undefined : usageOf(node.id);
  const result = resultOf(node);
  return memoize(node, [tabStop, large, usage, result, state.selection, state.load?.tasks, mappedStep()],
    () => describeNode(node, tabStop, large, result, usage));
}

/**
 * @param {ClusterNode} node @param {boolean} tabStop @param {boolean} large @param {string} result
 * @param {import('./types.js').Usage} [usage]
 */
function describeNode(node, tabStop, large, result, usage) {
  const labels = Object.entries(node.labels ?? {}).map(([key, value]) => `${key}=${value}`).join(' · ');
  const served = (node.tasks ?? []).flatMap(task => trafficOf(task)?.answered ?? []);
  return h('article.node', {
    key: node.id, 'data-node': node.id, 'data-hostname': node.name, 'data-state': node.state, 'data-result': result,
    class: state.selection?.id === node.id && 'selected',
  },
  h('div.title', {}, h('button.name', { tabindex: tabStop ? 0 : -1, title: node.name }, node.name),
    node.role !== 'worker' && h('span.role', { class: node.role }, node.role),
    node.state !== 'ready' && h('span.state', {}, node.state),
    served.length > 0 && !result &&
      h('span.requests', { title: 'Responses per second' }, `${whole(served.reduce((a, b) => a + b))}/s`),
    result && h('span.tag', { class: result }, result)),
  labels && h('div.labels', { key: 'labels', title: labels }, labels),
  meters(node, usage, large ? node.tasks : undefined),
  h('div.tasks', { key: 'tasks' }, (node.tasks ?? []).map(task => taskTile(task, false)),
    node.moreTasks > 0 && h('span.dim', {}, `+${number(node.moreTasks)}`)),
  noteView(node.name));
}

/** @param {Task} task */
const trafficOf = task => state.preview || task.state !== 'running' ? undefined : state.load?.tasks?.[task.id];

/** @param {Task} task @param {boolean} tabStop */
function taskTile(task, tabStop) {
  const { selection } = state;
  const selected = selection?.id === task.id;
  const faded = selection?.kind === 'service' && selection.id !== task.service;
  const busy = trafficOf(task)?.busy;
  return memoize(task, [tabStop, selected, faded, busy], () => describeTask(task, tabStop, selected, faded, busy));
}

/**
 * @param {Task} task @param {boolean} tabStop @param {boolean} selected @param {boolean} faded
 * @param {number} [busy] In percent.
 */
function describeTask(task, tabStop, selected, faded, busy) {
  const share = busy !== undefined && `${busy}%`;
  const label = [task.name, task.preview ?? task.state, task.outdated && 'old version', share && `${share} busy`]
    .filter(Boolean).join(', ');
  const classes = [
    colorClass(task.color), task.preview ?? task.state, task.outdated && 'outdated',
    selected && 'selected', faded && 'faded', share && 'loaded', (busy ?? 0) >= fullFrom && 'full',
  ];
  return h('button.task', {
    id: `task-${task.id}`, 'data-task': task.id, 'data-slot': task.slot || '', title: label, 'aria-label': label,
    'data-name': task.name, tabindex: tabStop ? 0 : -1, class: classes.filter(Boolean).join(' '),
    'data-busy': share, style: share ? `--busy:${share}` : undefined,
  });
}

/** Draws a cell for each node. One path for each shade keeps 10,000 cells cheap. */
function groupCard(/** @type {import('./types.js').Group} */ group) {
  const columns = Math.max(25, Math.ceil(Math.sqrt(group.nodes * 2.5)));
  /** @type {Record<string, string>} */
  const paths = {};
  [...group.cells].forEach((shade, i) => {
    paths[shade] = `${paths[shade] ?? ''}M${i % columns * 5} ${Math.floor(i / columns) * 5}h4v4h-4z`;
  });
  return h('button.group', { key: group.filter, onclick: () => regroup({ openGroups: [...state.openGroups, group] }) },
    h('b', {}, group.name),
    h('span.caption', {}, `${count(group.nodes, 'node')} · ${count(group.tasks, 'task')}`,
      group.down > 0 && h('span.bad', {}, group.down, ' down')),
    h('svg', { viewBox: `0 0 ${columns * 5} ${Math.ceil(group.nodes / columns) * 5}`, 'aria-hidden': true },
      Object.entries(paths).map(([shade, d]) => h('path', { class: `shade-${shade}`, d }))));
}

/** @param {string[][]} entries Pairs of class and text. */
const legend = entries => h('div.legend', { key: 'legend' },
  entries.map(([name, text]) => h('span', {}, h('i', { class: name }), text)));

const groupLegend = () => legend([
  ['swatch shade-0', 'no tasks'], ['swatch shade-1', 'little reserved'], ['swatch shade-4', 'full'],
  ['swatch shade-p', 'gets no new tasks'], ['swatch shade-x', 'down'],
]);

const taskLegend = () => legend(state.preview
  ? [['task', 'stays'], ['task arrives', 'would start'], ['task leaves', 'would stop'], ['task waiting', 'no node']]
  : [['task', 'running'], ['task starting', 'starting'], ['task stopping', 'stopping or lost'],
    ['task failed', 'failed'], ['task waiting', 'no node'], ['task outdated', 'old version'],
    ...state.load?.tasks ? [['task loaded', 'half busy'], ['task loaded full', 'full']] : []]);

/** @param {MouseEvent} event */
function selectClicked(event) {
  const target = /** @type {Element} */ (event.target).closest('[data-task], [data-node]');
  if (!(target instanceof HTMLElement) || state.preview && target.matches('.arrives, .waiting')) return;
  const { task, node = '' } = target.dataset;
  select(task ? { kind: 'task', id: task } : { kind: 'node', id: node });
}

/**
 * Left and right go from task to task, up and down from node to node.
 * @param {KeyboardEvent} event
 */
function moveFocus(event) {
  if (!event.key.startsWith('Arrow') || event.altKey || event.metaKey) return;
  event.preventDefault();
  const buttons = [...byID('nodes').querySelectorAll('button')];
  if (event.key === 'ArrowLeft' || event.key === 'ArrowUp') buttons.reverse();
  const skipTasks = event.key === 'ArrowUp' || event.key === 'ArrowDown';
  const ahead = buttons.slice(buttons.findIndex(b => b === event.target) + 1);
  ahead.find(b => !skipTasks || !b.dataset.task)?.focus();
}
