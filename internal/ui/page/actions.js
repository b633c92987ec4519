// Opens sources, moves along the timeline, and loads what the current step shows.

import { placeIn, writeAddress } from './address.js';
import { get, messageOf, post } from './api.js';
import { byID } from './dom.js';
import {
  firstStep, isPresent, isSimulated, lastStep, lessonStep, reuseUnchanged, set, sourceState, state, stepAt,
} from './state.js';
import { inBrowser, noResponse } from './transport.js';

/** Ends the requests of the open source. */
let requests = new AbortController();

/** @param {unknown} error */
export const showError = error => set({ error: messageOf(error) });

/** @param {number} milliseconds */
const sleep = milliseconds => new Promise(resolve => setTimeout(resolve, milliseconds));

/** @param {string} name */
export const sourcePath = name => `sources/${state.source.id}/${name}`;

/** Returns the query that says which step and which nodes the map shows. */
const mapQuery = () => ({
  step: state.step,
  groupBy: state.groupBy,
  ...Object.fromEntries(new URLSearchParams(state.openGroups.map(group => group.filter).join('&'))),
});

/** Returns the signal that ends when the open source is left. */
export const sourceSignal = () => requests.signal;

/** Stops following the open source, which another is about to replace. */
export const leaveSource = () => requests.abort();

/**
 * Opens a source or a lesson; for an unknown id, the first source.
 * @param {string} id
 * @param {{fromAddress?: boolean, step?: number, place?: string, begin?: Partial<typeof state>}} [options]
 */
export async function openSource(id, options = {}) {
  const { fromAddress = false, step = -1, place, begin } = options;
  requests.abort();
  const { signal } = requests = new AbortController();
  try {
    /** @type {import('./types.js').Catalog} */
    const catalog = await get('catalog', {}, { signal });
    /** @type {import('./types.js').Lesson|null} */
    const lesson = catalog.lessons.some(l => l.id === id) ? await get(`lessons/${id}`, {}, { signal }) : null;
    /** @type {import('./types.js').Source} */
    const source = lesson
      ? { id, kind: 'lesson', title: lesson.title, canChange: false, link: '' }
      : catalog.sources.find(s => s.id === id) ?? catalog.sources[0];
    set({ ...sourceState(), catalog, source, lesson, step, tab: 'details', playing: source.kind === 'live' });
    set({ link: source.link, ...lesson && placeIn(lesson, new URLSearchParams(place)), ...begin });
    writeAddress(fromAddress);
    document.title = `${source.title.replaceAll('`', '')} · miniswarm`;
    showMap();
    followTimeline(signal);
    if (source.kind === 'live') followPresent(signal);
  } catch (error) {
    if (signal.aborted) return;
    if (messageOf(error) !== noResponse) return showError(error);
    set({ problem: noResponse });
    await sleep(2000);
    if (!signal.aborted) await openSource(id, options);
  }
}

/** @param {File} file */
export const openRecording = file => post('recording', { name: file.name }, file).then(openSource, showError);

export const copyToSandbox = (step = state.step) => post(sourcePath('copy'), { step }).then(openSource, showError);

/** After this many milliseconds without a response, the page is not live. On the site, only work can delay one. */
const maxSilence = 4000;

/**
 * Adds steps as they come. The server responds to each request when there is something new, or after two seconds.
 * @param {AbortSignal} signal
 */
async function followTimeline(signal) {
  while (!signal.aborted) {
    const silence = inBrowser ? 0 : setTimeout(() => set({ problem: noResponse }), maxSilence);
    try {
      const { steps, revision } = state;
      const timeline = await get(sourcePath('timeline'), { after: steps.at(-1)?.number ?? -1, revision }, { signal })
        .finally(() => clearTimeout(silence));
      if (steps === state.steps) addSteps(timeline); // otherwise playChange has been quicker
      if (state.changeError === noResponse) set({ changeError: '' });
      if (state.error === noResponse) {
        set({ error: '' });
        load();
      }
      await sleep(100);
    } catch (error) {
      if (signal.aborted) return;
      set({ problem: messageOf(error), revision: -1 });
      await sleep(2000);
    }
    // Browsers allow six connections to a server, so tabs in the background must not keep one each.
    while (document.hidden && !signal.aborted) await sleep(250);
  }
}

/** @param {import('./types.js').Timeline} timeline */
function addSteps({ revision, first, start, problem, unsettled, mistake, link, noLink, steps = [] }) {
  const following = state.source.kind === 'live' && state.playing && state.step >= lastStep();
  const rewritten = revision !== state.revision;
  const kept = rewritten ? [] : state.steps.filter(step => step.number >= first);
  set({ revision, start, problem, unsettled, mistake, steps: kept.concat(steps) });
  if (link !== state.link || noLink !== state.noLink) {
    set({ link, noLink, shared: null });
    writeAddress();
  }
  if (state.steps.length === 0) return;
  if (state.step < 0) show(state.source.kind === 'recording' ? first : lastStep());
  else if (following) show(lastStep());
  else if (rewritten || state.step < first) show(state.step);
}

/**
 * Loads what is not part of the cluster's state, and so not on the timeline.
 * @param {AbortSignal} signal
 */
async function followPresent(signal) {
  while (!signal.aborted) {
    const { map, selection } = state;
    const nodes = (map?.nodes ?? []).map(node => node.id).concat(selection?.kind === 'node' ? selection.id : []);
    if (!document.hidden) {
      const use = get('load', { nodes: nodes.join(',') }, { signal })
        .then(load => ({ load, loadError: '' }), error => ({ load: null, loadError: messageOf(error) }));
      // The logs of a node that has died take long to fail. The rest does not wait for them.
      if (logRequests === 0 && (!state.logSearch || Date.now() - logsLoadedAt >= searchPause)) loadLogs();
      await Promise.all([
        use.then(changes => signal.aborted || set(changes)), loadHistory(), loadStacks(), loadVolumes(), load(),
      ]);
    }
    await sleep(map ? 2000 + Math.min(8000, 10 * map.totals.nodes) : 200);
  }
}

const showsLiveDetails = () => state.source.kind === 'live' && state.tab === 'details';

// A search asks every node for the logs of removed tasks, so it is repeated less often.
const searchPause = 30_000;
let logRequests = 0, logsLoadedAt = 0;

export async function loadLogs() {
  const { selection, logSearch } = state;
  if (!showsLiveDetails() || !selection || selection.kind === 'node') return;
  logRequests++;
  const logs = await get('logs', { kind: selection.kind, id: selection.id, search: logSearch }).catch(messageOf);
  logRequests--;
  logsLoadedAt = Date.now();
  if (state.selection === selection && state.logSearch === logSearch) set({ logs });
}

export async function loadHistory() {
  const { selection, minutes } = state;
  if (!showsLiveDetails() || !selection) return;
  const charts = await get('charts', { kind: selection.kind, id: selection.id, minutes }).catch(messageOf);
  if (state.selection === selection && state.minutes === minutes) set({ charts });
}

export async function loadStacks() {
  const { source } = state;
  if (state.tab !== 'stacks' || source.kind !== 'live') return;
  const stacks = await get('stacks').catch(messageOf);
  if (source === state.source) set({ stacks });
}

/** Loads the volumes of the current step. For the present, the nodes add their free space if they can be asked. */
export async function loadVolumes() {
  const { source, step } = state;
  if (state.tab !== 'volumes' || step < 0) return;
  const reported = () => get(sourcePath('volumes'), { step });
  const volumes = await (isPresent() ? get('volumes').catch(reported) : reported()).catch(showError);
  if (volumes && source === state.source && (step === state.step || isPresent())) set({ volumes });
}

let loading = false;
let outdated = false;

/** Loads the map and the details of the current step. Steps that pass during a request are skipped. */
export async function load() {
  outdated = true;
  if (loading) return;
  loading = true;
  while (outdated && state.step >= 0) {
    outdated = false;
    const { source, selection, step, nodeFilter, minutes } = state;
    const simulated = isSimulated();
    try {
      const [map, details, charts] = await Promise.all([
        get(sourcePath('map'), mapQuery()),
        selection && get(sourcePath(selection.kind), { step, id: selection.id, nodeFilter }),
        selection && simulated && get(sourcePath('charts'), { step, ...selection, minutes }),
      ]);
      map.nodes = reuseUnchanged(state.map?.nodes, map.nodes);
      if (source !== state.source) continue;
      set({ map, ...simulated && { load: map.load ?? null } });
      if (selection === state.selection) set({ details, ...simulated && { charts: charts ?? '' } });
      refreshPreview();
    } catch (error) {
      if (source === state.source) showError(error);
    }
  }
  loading = false;
}

let refreshing = false;

/** Previews the change again while the live cluster changes, at most every two seconds. The map does not wait. */
async function refreshPreview() {
  if (refreshing) return;
  refreshing = true;
  while (state.preview && state.preview.step < state.step && !state.busy && await loadPreview()) {
    await new Promise(resolve => setTimeout(resolve, 2000));
  }
  refreshing = false;
}

/** Previews the change of the form at a step, and returns the preview if that is still wanted. */
export async function loadPreview(step = state.step) {
  const { change, preview: old, step: shown } = state;
  const isWanted = () => {
    const wasClosed = state.change !== change || state.tab !== 'whatif' || old && !state.preview;
    return !wasClosed && (state.step === shown || isPresent());
  };
  try {
    /** @type {import('./types.js').Preview} */
    const preview = await post(sourcePath('preview'), { ...mapQuery(), step }, change);
    preview.map.nodes = reuseUnchanged(state.map?.nodes, preview.map.nodes);
    if (!isWanted()) return null;
    set({ preview });
    return preview;
  } catch (error) {
    if (isWanted()) set({ preview: null, changeError: messageOf(error) });
    return null;
  }
}

/** @param {number} step */
function show(step) {
  set({ step: Math.max(firstStep(), Math.min(lastStep(), step)) });
  const entry = lessonStep()?.entry;
  set({ sentTo: entry ? [entry] : [] });
  if (state.lesson) writeAddress(true);
  if (state.prediction && !state.revealed && state.step === lastStep()) {
    const selection = state.lesson?.parts?.[state.part].show;
    set({ revealed: true });
    if (selection && selection !== state.selection) set({ tab: 'details', details: null, selection });
  }
  load();
  if (!isPresent()) loadVolumes();
}

/**
 * Pauses at a step.
 * @param {number} step
 */
export function goTo(step) {
  set({ playing: false, preview: null });
  show(step);
}

export function goToEnd() {
  goTo(lastStep());
  set({ playing: state.source.kind === 'live' });
}

let timer = 0;

/** Plays from the current step. Each step stays long enough to be seen, and long pauses are shortened. */
export function play() {
  clearTimeout(timer);
  const ended = state.step >= lastStep();
  set({ playing: !ended || state.source.kind === 'live' });
  if (ended) return;
  const gap = (stepAt(state.step + 1)?.time ?? 0) - (stepAt(state.step)?.time ?? 0);
  const onlyTraffic = state.load?.traffic && !stepAt(state.step + 1)?.lines;
  const delay = (onlyTraffic ? 350 : Math.max(350, Math.min(1200, gap))) / state.speed;
  const stride = Math.ceil(80 / delay);
  timer = setTimeout(() => {
    if (!state.playing) return;
    show(state.step + stride);
    play();
  }, delay * stride);
}

export function togglePlay() {
  if (lessonStep()) return; // its steps are for reading
  if (state.playing) return set({ playing: false });
  goTo(state.step >= lastStep() && state.source.kind !== 'live' ? firstStep() : state.step);
  play();
}

/** Plays the steps that a change has just added to a sandbox. */
export async function playChange() {
  const { signal } = requests;
  const timeline = await get(sourcePath('timeline'), { after: -1, revision: -1 }, { signal });
  set({ steps: [], editor: state.editor && { ...state.editor, pending: '', step: -1 } });
  addSteps(timeline);
  show(state.step + 1);
  play();
}

export const runOn = () =>
  post(sourcePath('apply'), { step: state.step }, { kind: 'continue' }).then(playChange).catch(showError);

/** @param {import('./types.js').Selection|null} selection */
export function select(selection) {
  set({ selection, details: null, nodeFilter: '', preview: null, tab: 'details', search: '', matches: null });
  set({ logs: '', charts: '', pointedAt: 0, ...!selection && { logSearch: '' } });
  load();
  loadLogs();
  loadHistory();
  if (selection) showSide();
}

/** On a narrow screen the side panel is below the map. */
export const showSide = () => byID('side').scrollIntoView();

export const showMap = () => {
  scrollTo(0, 0);
  byID('map').parentElement?.scrollTo(0, 0);
};
