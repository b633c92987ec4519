// The details of what is selected: the whole cluster, a node or a service. Those of a task are in why.js.

import { copyToSandbox, openSource } from './actions.js';
import { certificateSection } from './certificates.js';
import { chartsView } from './charts.js';
import { h } from './dom.js';
import { bytes, capitalized, count, cpus, gibibytes, number, sentence } from './format.js';
import { logsView } from './logs.js';
import { problemOf } from './problems.js';
import { clock, hasLoad, isPresent, isSimulated, lessonStep, state, usageOf } from './state.js';
import { managersView } from './timeline.js';
import { volumeSection } from './volumes.js';
import { ask, nodeField } from './whatif.js';
import { whyView } from './why.js';
import { bar, button, colorClass, facts, isLimit, link, meters, more, swatch, table } from './widgets.js';

export function detailsView() {
  const { selection, details, map } = state;
  if (!selection) return map ? clusterView(map) : [];
  switch (details?.kind) {
    case 'task': return taskView(details);
    case 'node': return nodeView(details);
    case 'service': return serviceView(details);
    case 'absent': return [h('p.answer', {}, `This ${selection.kind} does not exist at ${clock(state.step)}.`)];
    default: return [h('p.dim', {}, 'Loading…')];
  }
}

const isLive = () => state.source.kind === 'live';

/** @param {import('./types.js').TaskDetails} details */
function taskView(details) {
  const { name, node, error, state } = details.task;
  if (!isLive() || !node) return [...whyView(details), chartsView()];
  const [context, states, ...why] = whyView({ ...details, task: { ...details.task, error: '' } });
  return [
    context, states, h('h2', {}, name), error && h('p.callout.problem', {}, error),
    ['running', 'stopping', 'lost'].includes(state) && chartsView(), logsView(), ...why,
  ];
}

/** @param {import('./types.js').ClusterMap} map */
function clusterView({ totals, down, notifies, backup, services = [] }) {
  // The problems of a real cluster are above the map.
  const troubled = services.filter(service => service.problem && isSimulated());
  return [
    h('h2', {}, `${count(totals.running, 'task')} running, ${count(totals.nodes - totals.down, 'node')} up`),
    h('p.answer', {}, 'Select a task to see why it is there, or a node to see what happens if it fails.'),
    isSimulated() && down && h('p.callout.problem', {}, h('b', {}, `${count(totals.down, 'node')} down`),
      down.map(({ id, name }, i) => [i > 0 && ', ', link('node', id, name)]), totals.down > down.length && ', …'),
    troubled.slice(0, 20).map(({ id, name, problem }) =>
      h('p.callout.problem', {}, h('b', {}, link('service', id, name)), problem)),
    more(troubled.length - 20),
    state.source.kind === 'sandbox' && h('div.callout', {}, h('b', {}, 'Simulated machines, the real scheduler'),
      'Experiment safely. Every decision is made by the code that runs a real cluster.',
      h('div.actions', {},
        button('Start the first lesson', () => openSource(state.catalog.lessons[0].id), { class: 'primary' }),
        button('Fail a node', () => ask({ kind: 'fail' })),
        services.length > 0 && button('Generate load', () => ask({ kind: 'users', service: usersGoTo(services) })))),
    isPresent() && loadView(totals, services),
    (!state.lesson || totals.memory.reserved > 0) && [h('h3', {}, 'Capacity of schedulable nodes'), ...meters(totals)],
    managersView(),
    isLive() && h('p.dim', { id: 'notify' }, notifies ? 'Failure notifications are on.'
      : "Failure notifications are off. Enable them with 'miniswarm update --notify URL'."),
    isLive() && h('p.dim', { id: 'backup' }, `Last backup: ${backup}.`),
    state.source.kind !== 'sandbox' && h('div.actions', {}, button('Copy this moment to a sandbox', copyToSandbox)),
    h('h3.keys', {}, 'Keyboard shortcuts'),
    h('dl.keys', {}, [
      ...state.lesson ? [] : [['/', 'find a node, service or task']], ['← → ↑ ↓', 'move on the map'],
      lessonStep() ? ['j l', 'step back, step forward'] : ['j k l', 'step back, play, step forward'],
      ['Esc', 'return to this overview'],
    ].map(([keys, text]) => [h('dt', {}, keys.split(' ').map(key => h('kbd', {}, key))), h('dd', {}, text)])),
  ];
}

/** @param {import('./types.js').Service[]} services */
const usersGoTo = services => (services.find(({ name }) => name.endsWith('web')) ?? services[0]).id;

/**
 * Shows what the nodes use together, and the services that use most.
 * @param {import('./types.js').ClusterMap['totals']} totals @param {import('./types.js').Service[]} services
 */
function loadView(totals, services) {
  const { load, loadError } = state;
  if (!load) return loadError && h('p.dim', {}, sentence(loadError));
  const { cpu, memory } = load.total;
  const busiest = services.filter(({ id }) => load.services[id]?.running)
    .sort((a, b) => (load.services[b.id].cpu ?? -1) - (load.services[a.id].cpu ?? -1)).slice(0, 10);
  return h('section', { id: 'load' }, h('h3', {}, 'Usage'),
    h('p', {}, cpu === null || memory === null ? 'No node has reported metrics.'
      : [`${cpus(cpu)} CPU and ${bytes(memory)} are in use`,
        load.sampled < totals.nodes && ` on ${number(load.sampled)} of ${count(totals.nodes, 'node')}`, '.']),
    busiest.length > 0 && table(['Service', 'CPU', 'Memory', 'Diagnosis'], busiest.map(({ id, name, color }) => {
      const { cpu, memory, verdict, text } = load.services[id];
      return h('tr', { key: id }, h('td', {}, swatch(color), link('service', id, name)),
        h('td', {}, cpu === null ? 'unknown' : cpus(cpu)), h('td', {}, memory === null ? 'unknown' : bytes(memory)),
        h('td', { title: text, class: isLimit(verdict) ? 'warn' : 'dim' }, verdict));
    })));
}

/**
 * Says what limits a service, and what its autoscaler does.
 * @param {string} id
 * @param {string} problem It says more than an unknown diagnosis does.
 */
function bottleneckView(id, problem) {
  const load = hasLoad() ? state.load?.services[id] : undefined;
  return load && [
    load.running > 0 && !(problem && load.verdict === 'unknown') &&
    h('div.callout', { id: 'verdict', class: isLimit(load.verdict) && 'limited' },
      h('b', {}, `Diagnosis: ${load.verdict}`), load.text && sentence(load.text),
      load.advice && ` ${capitalized(load.advice)}`,
      load.sampled < load.running &&
        h('div.dim', {}, `No metrics for ${count(load.running - load.sampled, 'replica')}.`)),
    load.autoscale && h('div.callout', { id: 'autoscale' }, h('b', {}, 'Autoscaling'), capitalized(load.autoscale)),
  ];
}

/** @param {import('./types.js').NodeDetails} details */
function nodeView({ node, volumes }) {
  const { name, cpu, memory, tasks = [] } = node;
  /** @param {string} text @param {string} kind */
  const question = (text, kind) => button(text, () => ask({ kind, node: nodeField(node) }, kind !== 'label'));
  /** @type {Record<string, string>} */
  const answers = {
    ready: `${name} has ${count(tasks.length + node.moreTasks, 'task')}. ${cpus(cpu.total - cpu.reserved)} CPU and ` +
      `${gibibytes(memory.total - memory.reserved)} GiB are ${hasLoad() ? 'not reserved' : 'available'}.`,
    down: `${name} is unreachable. It gets no tasks until it is back.`,
    silent: `${name} has failed or is cut off, but no leader has noticed yet. Its tasks still count as running.`,
    disconnected: `The Docker Engine on ${name} is not responding. The node keeps running tasks and gets no new tasks.`,
    drained: `${name} is drained: it keeps no tasks and gets none.`,
    paused: `${name} is paused: it keeps its tasks and gets no new ones.`,
  };
  return [
    h('p.context', {}, `${node.role} · ${node.state}`),
    h('h2', {}, name),
    h('p.answer', {}, answers[node.state] ?? `The leader has not heard from ${name} yet.`),
    meters(node, usageOf(node.id), tasks),
    h('p.dim', {}, 'The scheduler counts what tasks reserve, not what they use.'),
    chartsView(),
    volumeSection(volumes),
    h('h3', {}, 'What if it…'),
    h('div.actions', {},
      ['down', 'silent'].includes(node.state) ? question('comes back', 'recover') : question('fails', 'fail'),
      node.availability === 'active' ? question('is drained', 'drain') : question('is activated', 'activate'),
      question('gets a label', 'label')),
    node.labels && [h('h3', {}, 'Labels'), facts(Object.entries(node.labels))],
    tasks.length > 0 && [h('h3', {}, 'Tasks'), table(['Task', 'State'], tasks.map(task => h('tr', { key: task.id },
      h('td', {}, swatch(task.color), link('task', task.id, task.name)), h('td.words', {}, task.state))))],
    more(node.moreTasks),
  ];
}

/** @param {import('./types.js').ServiceDetails} details */
function serviceView(details) {
  const { service, tasks, failures } = details;
  const { id, wanted, running, updated } = service, problem = problemOf(service);
  /** @param {import('./types.js').TaskRow} task */
  const version = task => task.version ?? (task.outdated && 'old version');
  const verb = service.mode.endsWith('job') || service.done ? 'running or complete' : 'running';
  return [
    h('p.context', {}, swatch(service.color), service.mode),
    h('h2', {}, service.name),
    h('p.answer', {}, `${number(running)} of ${count(wanted, 'replica')} ${verb}.`),
    problem && h('p.callout.problem', {}, sentence(problem)),
    service.update && h('div.callout', { key: 'update', class: colorClass(service.color) },
      h('b', {}, `Update: ${service.update}`), bar(updated, wanted),
      `${number(updated)} of ${number(wanted)} are up to date.`, h('div.dim', {}, details.updateMessage)),
    certificateSection(id),
    bottleneckView(id, problem),
    chartsView(),
    h('h3', {}, 'What if it…'),
    h('div.actions', {},
      service.mode === 'replicated' &&
        button('is scaled', () => ask({ kind: 'scale', service: id, replicas: String(wanted + 1) })),
      isSimulated() && button('gets users', () => ask({ kind: 'users', service: id }, false)),
      service.mode === 'replicated' && button('is autoscaled', () => ask({ kind: 'autoscale', service: id }, false)),
      button('gets a new image', () => ask({ kind: 'update', service: id, image: service.image }, false)),
      button('is removed', () => ask({ kind: 'remove', service: id }))),
    failures && [h('h3', {}, 'Latest failures'), ...failures.map(task =>
      h('p', {}, link('task', task.id, task.name), ` on ${task.node}: `, h('span.bad', {}, task.error)))],
    logsView(),
    volumeSection(details.volumes),
    h('h3', {}, 'Definition'),
    facts(details.facts),
    tasks && [h('h3', {}, 'Replicas'), table(['Task', 'Node', 'State'], tasks.map(task => h('tr', { key: task.id },
      h('td', {}, link('task', task.id, task.name)),
      h('td', {}, task.node ? link('node', task.nodeID, task.node) : '–'),
      h('td.words', {}, task.status, version(task) && h('span.dim', {}, `, ${version(task)}`)))))],
    more(details.moreTasks),
  ];
}
