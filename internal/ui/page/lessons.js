// Lessons: the reader predicts, watches the scheduler, and is told why.

import { copyToSandbox, goTo, goToEnd, openSource, play } from './actions.js';
import { writeAddress } from './address.js';
import { h } from './dom.js';
import { openChallenge } from './draft.js';
import { lastStep, set, state } from './state.js';
import { challengeListView } from './strategy.js';
import { inBrowser } from './transport.js';
import { walkthroughView } from './walkthrough.js';
import { button, prose } from './widgets.js';

export function lessonListView() {
  return [
    h('h2', {}, 'Learn how a cluster decides'),
    h('p.answer', {}, 'Begin with the first two, which follow a command and a request step by step. ',
      'In the others, you predict what happens, watch it, and read why. A lesson takes about ten minutes.'),
    state.catalog.lessons.map(({ id, title, summary, number }) =>
      h('button.lesson-link', { 'aria-current': id === state.source.id, onclick: () => openSource(id) },
        h('span.number', {}, number || '→'), h('b', {}, prose(title)), h('span.dim', {}, summary))),
    challengeListView(),
    inBrowser && h('p.dim', { id: 'about' },
      'The scheduler of miniswarm runs in your browser; nothing is sent anywhere. ',
      h('a', { href: 'manual/docs/index.html' }, 'Manual'), ' · ',
      h('a', { href: 'LICENSE.txt' }, 'License'), ' · ', h('a', { href: 'THIRD-PARTY-NOTICES.txt' }, 'Notices')),
  ];
}

/** @param {string} prediction */
function predict(prediction) {
  if (state.prediction) return;
  goTo(lastStep());
  set({ prediction, tab: 'timeline' });
  writeAddress(true);
  watch();
  play();
}

function nextQuestion() {
  set({ part: state.part + 1, prediction: '', revealed: false });
  watch();
  goToEnd();
}

/** If the question is about a load, the service's charts are beside the map. A task would give the answer away. */
export function watch() {
  const show = state.lesson?.parts?.[state.part].show;
  if (show?.kind !== 'service') set({ selection: null, details: null });
  else set({ tab: 'details', selection: show, details: state.selection?.id === show.id ? state.details : null });
}

/** @param {import('./types.js').Lesson} lesson */
export const lessonView = lesson =>
  lesson.steps ? walkthroughView(lesson.title, lesson.steps, endView(lesson)) : questionView(lesson);

/** @param {string} text */
export const exerciseView = text => h('span', {}, h('b', {}, 'Try it yourself. '), prose(text));

/**
 * Says how to go on after a lesson.
 * @param {import('./types.js').Lesson} lesson
 */
function endView({ id, exercise }) {
  const { lessons, challenges } = state.catalog;
  const next = lessons[lessons.findIndex(lesson => lesson.id === id) + 1];
  return [
    h('p', {}, exerciseView(exercise)),
    h('div.actions', { key: 'end' },
      next ? button('Next lesson', () => openSource(next.id), { class: 'primary' })
        : button('First challenge', () => openChallenge(challenges[0].id), { class: 'primary' }),
      button('Continue in a sandbox', () => copyToSandbox(lastStep()))),
  ];
}

/** @param {import('./types.js').Lesson} lesson */
function questionView(lesson) {
  const { number, title, parts = [] } = lesson;
  const { prediction, revealed } = state;
  const part = parts[state.part];
  const finished = revealed && state.part === parts.length - 1;
  const right = prediction === part.answer;
  return h('section', { id: 'lesson', tabindex: -1, class: revealed && 'revealed' },
    h('p.context', {}, `Lesson ${number}: ${title} · question ${state.part + 1} of ${parts.length}`),
    h('p.situation', {}, prose(part.situation)),
    h('h2', {}, prose(part.question)),
    h('div.actions.choices', {}, part.choices.map(choice => button(choice, () => predict(choice), {
      'aria-pressed': choice === prediction, 'aria-disabled': prediction !== '',
      class: revealed && (choice === part.answer ? 'right' : choice === prediction && 'wrong'),
    }))),
    h('div', { role: 'status' }, revealed && h('p.explanation', {},
      h('b', { class: right ? 'good' : 'warn' }, right ? 'Correct. ' : `The answer is: ${part.answer}. `),
      prose(part.explanation))),
    finished ? endView(lesson) : prediction && h('div.actions', {},
      revealed ? button('Next question', nextQuestion, { class: 'primary' })
        : [h('span.dim', {}, 'Watch the map…'), button('Skip to the result', goToEnd)]));
}
