// What if? A form describes a change, a preview shows what would move, and a button makes the change.

import {
  copyToSandbox, goToEnd, loadPreview, playChange, select, showError, showMap, showSide, sourcePath,
} from './actions.js';
import { messageOf, post } from './api.js';
import { byID, h, render } from './dom.js';
import { sentence } from './format.js';
import { isPresent, isSimulated, lastStep, set, state } from './state.js';
import { noResponse } from './transport.js';
import { button, input, menu, more, swatch, table } from './widgets.js';

/** @typedef {import('./types.js').Preview} Preview */

/**
 * The kinds of changes, with their fields and the defaults. Only those marked "real" can be made in a live cluster.
 * @type {Record<string, {text: string, fields: Record<string, string>, real?: boolean}>}
 */
const kinds = {
  fail: { text: 'a node fails', fields: { node: '' } },
  recover: { text: 'a node comes back', fields: { node: '' } },
  drain: { text: 'a node is drained', fields: { node: '' }, real: true },
  activate: { text: 'a node is activated', fields: { node: '' }, real: true },
  label: { text: 'a node gets a label', fields: { node: '', label: '' }, real: true },
  add: { text: 'nodes are added', fields: { count: '1', label: '', cpus: '4', memory: '8G' } },
  scale: { text: 'a service is scaled', fields: { service: '', replicas: '10' }, real: true },
  update: { text: 'a service gets a new image', fields: { service: '', image: '', behavior: '' }, real: true },
  autoscale: { text: 'a service is autoscaled', fields: { service: '', autoscale: 'min=2,max=30,cpu=0.5' } },
  users: { text: 'a service gets users', fields: { service: '', users: '1500', cost: '10ms' } },
  rate: { text: 'a service gets a request rate', fields: { service: '', rate: '500', cost: '10ms' } },
  remove: { text: 'a service is removed', fields: { service: '' }, real: true },
  deploy: {
    text: 'a service is deployed',
    fields: {
      name: 'shop', image: 'nginx:alpine', replicas: '3', label: '', cpus: '', memory: '', constraint: '', spread: '',
      uses: '', behavior: '',
    },
    real: true,
  },
  pack: { text: 'new tasks are packed onto few nodes', fields: {} },
  spread: { text: 'new tasks are spread over all nodes', fields: {} },
  even: { text: 'each new task goes to the node with the fewest', fields: {} },
  wait: { text: 'time passes', fields: { minutes: '5' } },
};

/**
 * The caption of each field, and an example.
 * @type {Record<string, string[]>}
 */
const captions = {
  node: ['Node', 'node7'], service: ['Service'], label: ['Label', 'disk=ssd'], count: ['How many'],
  cpus: ['CPUs each', '0.5'], memory: ['Memory each', '512M'], replicas: ['Replicas'], name: ['Name'],
  image: ['Image', 'web:2'], constraint: ['Constraint', 'node.labels.zone==a'],
  spread: ['Spread over', 'node.labels.zone'], behavior: ['Its tasks'], minutes: ['Minutes'],
  users: ['Users (3 s think time)'], rate: ['Requests per second'], cost: ['CPU time per request', '5ms'],
  uses: ['Memory really used', '1G'], autoscale: ['Policy, or "off"', 'min=2,max=12,cpu=0.5'],
};

/**
 * Returns the choices of a field, or nothing if it takes any text.
 * @param {string} field
 */
function choicesOf(field) {
  if (!state.map) return undefined;
  const { nodes = [], services = [], totals } = state.map;
  if (field === 'behavior') return [['obey', 'run'], ['crash', 'crash'], ['unhealthy', 'never get healthy']];
  if (field === 'service') return services.map(({ id, name }) => [id, name]);
  return field === 'node' && nodes.length === totals.nodes ? nodes.map(({ id, name }) => [id, name]) : undefined;
}

/**
 * Only a node that is down can come back, and only another can fail.
 * @param {string} kind
 */
const lastNodeFor = kind => state.map?.nodes?.filter(n => (n.state === 'down') === (kind === 'recover')).at(-1)?.id;

/** Returns the change as the form shows it. */
function currentChange() {
  const { kind } = state.change;
  /** @type {import('./types.js').Change} */
  const change = { kind };
  for (const [field, preset] of Object.entries(kinds[kind].fields)) {
    if (['behavior', 'uses'].includes(field) && !isSimulated()) continue;
    const present = field === 'cost' ? state.load?.traffic?.[change.service]?.cost : undefined;
    const choices = choicesOf(field);
    const fitting = field === 'node' && choices ? lastNodeFor(kind) : undefined;
    change[field] = state.change[field] ?? present ?? fitting ?? choices?.at(field === 'node' ? -1 : 0)?.[0] ?? preset;
  }
  return change;
}

/**
 * Opens the form, and the preview if the change is complete.
 * @param {import('./types.js').Change} change
 */
export function ask(change, complete = true) {
  set({ tab: 'whatif', change, preview: null, changeError: '', selection: null, details: null });
  showSide();
  if (complete && currentChange().node !== '') previewForm();
}

/**
 * Returns what the field "Node" takes for a node: an id if it is a menu, and otherwise the name.
 * @param {import('./types.js').ClusterNode} node
 */
export const nodeField = ({ id, name }) => choicesOf('node') ? id : name;

async function previewForm() {
  // The defaults are fixed now, so that the change that is made is the one that was previewed.
  set({ change: currentChange(), busy: true, changeError: '', playing: isPresent() && state.playing });
  await loadPreview();
  set({ busy: false });
}

async function apply() {
  if (state.busy) return;
  set({ busy: true });
  try {
    await post(sourcePath('apply'), { step: state.step }, state.change);
    if (state.source.kind === 'live') goToEnd();
    else await playChange();
    const { kind, service } = state.change;
    set({ preview: null, tab: 'timeline', change: { kind }, changeError: '' });
    if (['users', 'rate', 'autoscale'].includes(kind)) select({ kind: 'service', id: service }); // for its charts
    showMap();
  } catch (error) {
    const isUnknown = messageOf(error) === noResponse;
    set({ changeError: isUnknown ? 'miniswarm ui did not confirm the change. It may still take effect, so check the ' +
      'timeline before you try again.' : messageOf(error) });
  }
  set({ busy: false });
}

async function applyInSandbox() {
  const { change, step } = state;
  await copyToSandbox();
  if (state.source.kind !== 'sandbox') return;
  set({ change, tab: 'whatif', step });
  await apply();
}

/** The server takes this for its last step, which the page may not have yet. */
const newestStep = 2 ** 31 - 1;

/** @param {Preview} preview */
const gist = ({ summary, warnings }) => JSON.stringify([summary, warnings]);

/**
 * Previews the change again, and makes it if the user has confirmed just that. Otherwise it asks.
 * @param {Preview} [confirmed]
 */
async function confirmAndApply(confirmed) {
  const dialog = /** @type {HTMLDialogElement} */ (byID('confirm'));
  dialog.close();
  if (state.busy) return;
  set({ busy: true, changeError: '', playing: true });
  const preview = await loadPreview(newestStep);
  set({ busy: false });
  if (!preview) {
    if (confirmed) showError(new Error('Nothing was applied, because the change could not be previewed again.'));
    return;
  }
  if (confirmed && gist(confirmed) === gist(preview)) return apply();
  render(dialog, h('h2', { id: 'confirm-title' }, 'Change the live cluster?'),
    confirmed && h('p.bad', { role: 'alert' }, 'Nothing was applied, because the cluster has changed meanwhile.'),
    h('p.callout', {}, h('b', {}, `If you confirm: ${preview.title}`), preview.answer),
    ...warningViews(preview),
    h('div.actions', {}, button('Cancel', () => dialog.close()),
      button('Change the cluster', () => confirmAndApply(preview), { class: 'danger' })));
  dialog.showModal();
}

/** @param {Preview} preview */
const warningViews = ({ warnings = [] }) =>
  warnings.map(text => h('p.callout.problem', {}, h('b', {}, 'Warning'), sentence(text)));

export function whatIfView() {
  const { kind, ...values } = currentChange();
  /** @param {Event} event */
  const onsubmit = event => {
    event.preventDefault();
    previewForm();
  };
  return [
    h('form', { onsubmit },
      h('label.wide', {}, h('h2', {}, 'What if…'), menu({ name: 'kind', value: kind },
        Object.entries(kinds).map(([value, { text }]) => [value, text]), kind => ask({ kind }, false))),
      Object.entries(values).map(([name, value]) => field(name, value)),
      h('div.wide', {}, h('button', { class: !state.preview && 'primary' }, state.busy ? 'Working…' : 'Preview'))),
    state.changeError && h('p.callout.problem', { key: 'error', role: 'alert' }, state.changeError),
    state.preview ? previewView(state.preview) : h('p.dim', {}, 'A preview changes only a copy of the cluster.'),
  ];
}

/** @param {string} name @param {string} value */
function field(name, value) {
  const [caption, example] = captions[name];
  const placeholder = example && `e.g. ${example}`;
  const choices = choicesOf(name);
  /** @param {string} text */
  const edit = text => set({ change: { ...state.change, [name]: text }, preview: null, changeError: '' });
  return h('label', { key: name }, h('span.dim', {}, caption),
    choices ? menu({ name, value }, choices, edit) : input({ name, value, placeholder }, edit));
}

/** @param {Preview} preview */
function previewView(preview) {
  return h('section', { id: 'preview' },
    h('p.answer', { role: 'status' }, preview.answer),
    warningViews(preview),
    applyView(),
    preview.moves && table(['Task', 'From', 'To'], preview.moves.map(move => h('tr', {},
      h('td', {}, swatch(move.color), move.task), h('td', { class: !move.from && 'dim' }, move.from || 'new'),
      h('td', { class: move.problem ? 'bad' : !move.to && 'dim' }, move.problem || move.to || 'stops')))),
    more(preview.moreMoves));
}

function applyView() {
  const { kind, canChange } = state.source;
  if (kind === 'sandbox') {
    return [
      h('div.actions', {}, button('Apply', apply, { class: 'primary' })),
      state.step < lastStep() && h('p.dim', {}, 'This replaces the later steps of the timeline.'),
    ];
  }
  const obstacle = kind !== 'live' ? `A ${kind} cannot be changed.`
    : !kinds[state.change.kind].real ? 'This can only be simulated.'
    : !canChange ? 'To change the cluster from here, start miniswarm ui with --allow-changes.'
    : state.problem ? 'The cluster cannot be changed while it is not connected.'
    : !isPresent() ? 'You are viewing an earlier step. Go to the end of the timeline to change the cluster.' : '';
  return [
    h('div.actions', {}, !obstacle && button('Apply…', confirmAndApply, { class: 'primary' }),
      button('Apply in a sandbox', applyInSandbox)),
    obstacle && h('p.dim', {}, obstacle),
  ];
}
