// The timeline: the player at the bottom, and the list of events and decisions in the side panel.

import { goTo, goToEnd, runOn, select, togglePlay } from './actions.js';
import { h, memoize } from './dom.js';
import { number, percent } from './format.js';
import { clock, firstStep, isPresent, lastStep, noLeader, set, state, visibleSteps } from './state.js';
import { bar, button, iconButton, input, menu } from './widgets.js';

/** @typedef {import('./types.js').Step} Step */

/** The height of a step's mark on the slider, by its most important line. */
const heights = { problem: 20, change: 20, decision: 11, status: 5 };
/** More lines than this do not fit beside each other below the slider. */
const maxLinesNow = 6;
/** The layout of text is slow, so a step with more lines than this enters the list in two frames. */
const linesPerFrame = 6;

export function playerView() {
  const [first, last, steps] = [firstStep(), lastStep(), visibleSteps()];
  // A step in which tasks only report progress has no lines, so the latest ones stay.
  const lines = steps.filter(step => step.lines && step.number <= state.step).at(-1)?.lines ?? [];
  const live = state.source.kind === 'live';
  const following = isPresent() && state.playing && !state.problem;
  return [
    h('div.controls', {},
      iconButton('Step back', 'M3 3h2v10H3zM13 3v10L6 8z', () => goTo(state.step - 1)),
      iconButton(state.playing ? 'Pause' : 'Play', state.playing ? 'M4 3h3v10H4zM9 3h3v10H9z' : 'M4.5 2.5v11l9-5.5z',
        togglePlay, { class: 'primary' }),
      iconButton('Step forward', 'M11 3h2v10h-2zM3 3v10l7-5z', () => goTo(state.step + 1)),
      menu({ id: 'speed', class: 'quiet', 'aria-label': 'Speed', value: state.speed },
        ['1', '4', '16'].map(speed => [speed, `${speed}×`]), speed => set({ speed: Number(speed) }))),
    h('div.track', {}, marks(steps), leaders(steps), input({
      id: 'slider', type: 'range', min: first, max: last, value: state.step,
      'aria-label': 'Time', 'aria-valuetext': `${clock(state.step)}, step ${state.step}`,
    }, step => goTo(Number(step)))),
    h('div.clock', {}, h('b', {}, clock(state.step)),
      state.unsettled && state.step >= last
        ? button('+1 min', runOn, { id: 'end', class: 'primary', title: 'Simulate another minute' })
        : button(following ? '● Live' : live && !state.problem ? 'Go live' : 'To the end', goToEnd,
          { id: 'end', class: following && 'good', disabled: !live && state.step >= last })),
    h('span.position.dim', {}, `Step ${number(Math.max(0, state.step))} of ${number(last)}`),
    h('p.now', { 'aria-live': state.playing ? 'off' : 'polite' },
      lines.slice(0, maxLinesNow).map(line => line.text).join(' · ')),
  ];
}

/** @param {Step[]} steps */
function marks(steps) {
  return h('svg', { viewBox: '0 0 500 24', preserveAspectRatio: 'none', 'aria-hidden': true },
    Object.entries(heights).reverse().map(([kind, height]) => {
      const positions = new Set();
      steps.forEach((step, i) => {
        if (step.lines?.some(line => line.kind === kind)) positions.add(Math.round(500 * i / (steps.length - 1 || 1)));
      });
      return h('path', { class: kind, d: [...positions].map(x => `M${x} 24v-${height}`).join('') });
    }));
}

/**
 * Shows who led during which steps.
 * @param {Step[]} steps
 */
function leaders(steps) {
  const starts = steps.filter((step, i) => i === 0 || step.leader !== steps[i - 1].leader);
  return h('div.leaders', {}, starts.map(({ number, leader }, i) => {
    const text = leader ? `leader: ${leader}` : noLeader();
    const width = percent((starts[i + 1]?.number ?? lastStep()) - number, steps.length - 1);
    return h('span', { class: !leader && 'bad', title: text, style: `width:${width}` }, text);
  }));
}

/** Shows how far the log of each manager is. */
export function managersView() {
  const managers = state.map?.managers ?? [];
  const newest = Math.max(...managers.map(manager => manager.index));
  const isUsed = state.lesson?.usesElections ?? managers.length > 0;
  return isUsed && h('section', { id: 'managers' }, h('h3', {}, 'Managers and their Raft logs'),
    h('div.bars', {}, managers.map(({ name, leader, reachable, index }) => [
      h('span', {}, name, leader && h('span.role.leader', {}, ' leader'),
        !reachable && h('span.bad', {}, ' unreachable')),
      bar(index, newest),
      h('span.dim', {}, index ? `entry ${number(index)}` : 'unknown',
        index > 0 && index < newest && h('span.warn', {}, `, ${number(newest - index)} behind`)),
    ])));
}

/** @param {Step} step @param {NonNullable<Step['lines']>} lines */
function stepRow(step, lines) {
  return h('li', { key: step.number, 'aria-current': step.number === state.step },
    button(clock(step.number), () => goTo(step.number), { class: 'link', title: `Go to step ${step.number}` }),
    h('div', {}, lines.map(({ kind, text, about }) => h('p', { class: kind }, text, ' ',
      about && button(about.kind === 'task' ? 'Why?' : 'Show', () => {
        goTo(step.number);
        select(about);
      }, { class: 'link' })))));
}

/** The step at which the list was last drawn. */
let listedStep = -1;

export function timelineView() {
  const wanted = state.eventFilter.trim().toLowerCase();
  /** @param {Step} step */
  const linesOf = step => (step.lines ?? []).filter(line => line.text.toLowerCase().includes(wanted));
  // A search also finds later steps. Otherwise the list grows as the steps are played.
  const steps = visibleSteps().filter(step => wanted ? linesOf(step).length : step.lines && step.number <= state.step);
  const arriving = state.playing && state.step !== listedStep;
  listedStep = state.step;
  /** @param {Step} step */
  const rowOf = step => {
    const current = step.number === state.step;
    if (current && arriving && linesOf(step).length > linesPerFrame) {
      set({});
      return stepRow(step, linesOf(step).slice(0, linesPerFrame));
    }
    return memoize(step, [wanted, current], () => stepRow(step, linesOf(step)));
  };
  return [
    managersView(),
    h('h3', {}, 'Events and decisions, newest first'),
    input({ type: 'search', placeholder: 'Search all steps', 'aria-label': 'Search steps', value: state.eventFilter },
      eventFilter => set({ eventFilter })),
    h('ol.events', {}, steps.slice(-40).reverse().map(rowOf)),
    steps.length === 0 && h('p.dim', {}, 'No events.'),
    steps.length > 40 && h('p.dim', {}, 'For earlier steps, move the slider back or search.'),
  ];
}
