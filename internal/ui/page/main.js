// Draws the parts of the page and handles the keys that work everywhere.

import { goTo, loadStacks, loadVolumes, openRecording, select, togglePlay } from './actions.js';
import { detailsView } from './details.js';
import { byID, h, render } from './dom.js';
import { headerView } from './header.js';
import { exerciseView, lessonListView, lessonView } from './lessons.js';
import { openAddress, sharedView, welcomeView } from './link.js';
import { drawMap } from './map.js';
import { problemsView } from './problems.js';
import { stacksView } from './stacks.js';
import { onChange, set, state } from './state.js';
import { editorView } from './strategy.js';
import { playerView, timelineView } from './timeline.js';
import { volumesView } from './volumes.js';
import { drawWay } from './way.js';
import { whatIfView } from './whatif.js';
import { button } from './widgets.js';

/** @type {Record<string, {text: string, view: () => import('./dom.js').Child[]}>} */
const tabs = {
  details: { text: 'Details', view: detailsView },
  whatif: { text: 'What if?', view: whatIfView },
  stacks: { text: 'Stacks', view: stacksView },
  volumes: { text: 'Volumes', view: volumesView },
  timeline: { text: 'Timeline', view: timelineView },
  lessons: { text: 'Lessons', view: lessonListView },
};

/** @param {string} tab */
function openTab(tab) {
  set({ tab, preview: null });
  loadStacks();
  loadVolumes();
}

/**
 * A lesson offers only the tabs that it uses.
 * @param {string} tab
 */
function isOffered(tab) {
  const { lesson } = state;
  if (!lesson || tab === state.tab) return true;
  return { whatif: false, stacks: false, volumes: lesson.usesVolumes, timeline: !lesson.steps }[tab] ?? true;
}

function sideView() {
  return [
    h('nav', { 'aria-label': 'Views' }, Object.entries(tabs).filter(([tab]) => isOffered(tab)).map(([tab, { text }]) =>
      button(text, () => openTab(tab), { 'aria-current': tab === state.tab }))),
    h('div', { id: 'panel', key: `${state.tab} ${state.selection?.id}`, tabindex: -1 }, ...tabs[state.tab].view()),
  ];
}

function noticesView() {
  const { problem, error, lesson, editor, preview } = state;
  return [
    problem && h('p.notice.problem', { role: 'alert' }, problem),
    error && error !== problem &&
      h('p.notice.problem', { role: 'alert' }, error, button('Dismiss', () => set({ error: '' }))),
    welcomeView(),
    sharedView(),
    state.source.exercise && h('p.notice', { id: 'exercise' }, exerciseView(state.source.exercise)),
    editor && editorView(editor),
    problemsView(),
    lesson && lessonView(lesson),
    preview && h('p.notice', {}, h('span', {}, h('b', {}, `Preview: ${preview.title}.`), ' Nothing has changed yet.'),
      button('Close', () => set({ preview: null }))),
  ];
}

/** While steps are played, the other parts are drawn a frame after the map. Together they may not fit into one. */
let postponed = false;

onChange(() => {
  const focused = document.activeElement;
  const region = focused?.closest('#panel, #lesson')?.id;
  document.body.classList.toggle('lesson', state.lesson !== null);
  document.body.classList.toggle('walkthrough', state.lesson?.steps !== undefined);
  render(byID('notices'), noticesView());
  const mapChanged = drawMap();
  drawWay();
  if (mapChanged && state.playing && !postponed) {
    postponed = true;
    set({});
  } else {
    postponed = false;
    render(byID('header'), headerView());
    render(byID('side'), sideView());
    render(byID('player'), playerView());
  }
  // If the focused button is gone, the Tab key continues where the button was.
  if (region && !focused?.isConnected) document.getElementById(region)?.focus({ preventScroll: true });
});

/** @type {Record<string, () => void>} */
const keys = {
  '/': () => byID('search').focus(),
  j: () => goTo(state.step - 1),
  k: togglePlay,
  l: () => goTo(state.step + 1),
  Escape: () => select(null),
};

addEventListener('keydown', event => {
  const target = /** @type {Element} */ (event.target);
  const typing = target.matches('input:not([type=range]), select, textarea') && event.key !== 'Escape';
  if (typing || target.closest('dialog') || event.ctrlKey || event.metaKey || event.altKey || !keys[event.key]) return;
  event.preventDefault();
  keys[event.key]();
});

addEventListener('dragover', event => event.dataTransfer?.types.includes('Files') && event.preventDefault());
addEventListener('drop', event => {
  const file = event.dataTransfer?.files[0];
  if (!file) return;
  event.preventDefault();
  openRecording(file);
});

addEventListener('resize', drawWay);
addEventListener('hashchange', event => openAddress(event.newURL));
openAddress(location.href);
