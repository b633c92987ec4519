// Everything that the page shows. Views read the state; set changes it and has the page drawn again.

import { elapsed, timeOfDay } from './format.js';

/** Returns the part of the state that starts afresh with each source. */
export const sourceState = () => ({
  steps: /** @type {import('./types.js').Step[]} */ ([]),
  revision: -1,
  start: 0,
  step: -1,
  playing: false,
  unsettled: false,
  welcome: false,
  link: '',
  noLink: '',
  shared: /** @type {{address: string, copied: boolean}|null} */ (null),
  map: /** @type {import('./types.js').ClusterMap|null} */ (null),
  groupBy: '',
  openGroups: /** @type {import('./types.js').Group[]} */ ([]),
  load: /** @type {import('./types.js').Load|null} */ (null),
  loadError: '',
  // The level to which the slider of a service's traffic has been moved, until the sandbox has it.
  dragged: /** @type {{service: string, level: number}|null} */ (null),
  volumes: /** @type {import('./types.js').Volumes|null} */ (null),
  allProblems: false,
  selection: /** @type {import('./types.js').Selection|null} */ (null),
  details: /** @type {import('./types.js').Details|null} */ (null),
  nodeFilter: '',
  eventFilter: '',
  // A text says why there are no stacks, logs or charts; it is empty while they load.
  stacks: /** @type {import('./types.js').Stacks|string} */ (''),
  logs: /** @type {import('./types.js').Logs|string} */ (''),
  charts: /** @type {import('./types.js').Charts|string} */ (''),
  logSearch: '',
  pointedAt: 0,
  search: '',
  matches: /** @type {import('./types.js').Match[]|null} */ (null),
  change: /** @type {import('./types.js').Change} */ ({ kind: 'fail' }),
  preview: /** @type {import('./types.js').Preview|null} */ (null),
  changeError: '',
  busy: false,
  lesson: /** @type {import('./types.js').Lesson|null} */ (null),
  part: 0,
  prediction: '',
  revealed: false,
  // The requests that the reader has sent at the current step of a walkthrough: the addresses, in that order.
  sentTo: /** @type {string[]} */ ([]),
  editor: /** @type {import('./types.js').Editor|null} */ (null),
  // What the script that is shown has done wrong after a change.
  mistake: /** @type {import('./types.js').Mistake|undefined} */ (undefined),
  problem: '',
  error: '',
});

export const state = {
  catalog: /** @type {import('./types.js').Catalog} */ ({ sources: [], lessons: [], challenges: [] }),
  source: /** @type {import('./types.js').Source} */
    ({ id: '', kind: 'sandbox', title: '', canChange: false, link: '' }),
  tab: 'details',
  speed: 1,
  minutes: 5,
  ...sourceState(),
};

let draw = () => {};
let scheduled = false;

/** @param {() => void} listener */
export function onChange(listener) {
  draw = listener;
}

/** @param {Partial<typeof state>} changes */
export function set(changes) {
  Object.assign(state, changes);
  if (scheduled) return;
  scheduled = true;
  requestAnimationFrame(() => {
    scheduled = false;
    draw();
  });
}

/**
 * Returns JSON data in which all parts that have not changed are the old objects. Their views are then kept, so that a
 * step only costs as much as it changes.
 * @param {any} old
 * @param {any} data
 */
export function reuseUnchanged(old, data) {
  if (!old || !data || typeof old !== 'object' || typeof data !== 'object') return data;
  const keys = Object.keys(data);
  let same = keys.length === Object.keys(old).length;
  for (const key of keys) {
    if (typeof data[key] === 'object') data[key] = reuseUnchanged(old[key], data[key]);
    same &&= data[key] === old[key];
  }
  return same ? old : data;
}

export const firstStep = () => state.steps[0]?.number ?? 0;

/** Returns the last step that may be shown. A lesson hides what the reader has yet to predict. */
export function lastStep() {
  const part = state.lesson?.parts?.[state.part];
  if (part) return state.prediction ? part.endAt : part.askAt;
  return state.steps.at(-1)?.number ?? 0;
}

/** Returns what a walkthrough says about the current step. */
export const lessonStep = () => state.lesson?.steps?.[state.step];

/** Returns the walkthrough's step if the map shows it. Its notes and requests do not hold in a preview. */
export const mappedStep = () => state.preview ? undefined : lessonStep();

/** @param {number} number @returns {import('./types.js').Step|undefined} */
export const stepAt = number => state.steps[number - firstStep()];

export const visibleSteps = () => state.steps.slice(0, lastStep() - firstStep() + 1);

export const isSimulated = () => state.source.kind === 'sandbox' || state.source.kind === 'lesson';

/** A real cluster may have a leader to which there is no connection. */
export const noLeader = () => isSimulated() ? 'no leader' : 'no leader reachable';

export const isPresent = () => state.source.kind === 'live' && state.step === lastStep();

/** A live cluster has a load at present only. A simulation has one at each step with traffic. */
export const hasLoad = () => isPresent() || isSimulated() && state.load !== null;

const unknown = { cpu: null, memory: null };

/**
 * Returns what a node uses, or nothing if the step that is shown has no load.
 * @param {string} id
 * @returns {import('./types.js').Usage|undefined}
 */
export const usageOf = id => hasLoad() ? state.load?.nodes[id] ?? unknown : undefined;

/**
 * Returns a time since the start in a simulation, else as the time of day.
 * @param {number} time
 */
export const timeText = time => isSimulated() ? elapsed(Math.max(0, time - state.start)) : timeOfDay(time);

/** @param {number} step */
export const clock = step => timeText(stepAt(step)?.time ?? state.start);
