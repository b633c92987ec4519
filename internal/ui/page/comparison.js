// Strategies side by side: a figure of each on every workload, and whether the last try solves its challenge.

import { messageOf, post } from './api.js';
import { h } from './dom.js';
import { openChallenge, replaceScript, watchSeed } from './draft.js';
import { count, percent } from './format.js';
import { set, state } from './state.js';
import { button, menu, prose } from './widgets.js';

/** @typedef {import('./types.js').Challenge} Challenge */
/** @typedef {import('./types.js').Editor} Editor */
/** @typedef {import('./types.js').Entrant} Entrant */

const shownTries = 3;

/**
 * Those who have played since the page was loaded, by challenge or sandbox.
 * @type {Record<string, Entrant[]>}
 */
const entrants = {};

/** The name of the figure that the user has chosen. */
let chosen = '';

/** @param {Editor} editor */
const entrantsOf = ({ challenge, start }) => entrants[challenge?.id ?? start] ??= [];

/**
 * Plays a strategy on all workloads, unless it has been played. Without a name it is the user's next try, whose mistake
 * is returned. That of another is shown here.
 * @param {Editor} editor
 * @param {string} name
 * @param {{strategy?: string, script?: string}} player
 * @returns {Promise<import('./types.js').Mistake|undefined>}
 */
export async function enter(editor, name, player) {
  const { challenge, start, signal } = editor;
  const all = entrantsOf(editor);
  const known = () => all.some(other => name ? other.name === name : other.script === player.script);
  if (known()) return;
  const path = challenge ? `challenges/${challenge.id}` : 'figures';
  const { mistake, ...result } = await post(path, {}, { link: start, ...player }, signal)
    .catch(error => ({ mistake: { text: messageOf(error) } }));
  if (mistake && name && state.editor && !signal.aborted) {
    set({ editor: { ...state.editor, problem: `"${name}" could not be simulated: ${mistake.text}` } });
  }
  if (mistake || known()) return mistake;
  const tries = all.filter(other => other.script).length;
  all.push(name ? { name, ...result } : { name: `Attempt ${tries + 1}`, ...result, script: player.script });
  set({});
}

/** @param {number} figure */
const rounded = (figure, decimals = 1) => figure.toLocaleString('en', { maximumFractionDigits: Math.max(1, decimals) });

/** @param {Editor} editor */
export function comparisonView(editor) {
  const { challenge } = editor;
  const all = entrantsOf(editor);
  const named = (/** @type {string} */ name) => all.filter(e => e.name === name);
  const [swarm] = named('Swarm');
  const problem = editor.problem && h('p.callout.problem', { role: 'alert' }, editor.problem);
  if (!swarm) return problem || h('p.dim', {}, 'Simulating Swarm\'s rule…');
  const shown = [swarm, ...named('pack'), ...all.filter(e => e.script).slice(-shownTries), ...named('Solution')];
  const names = [...challenge ? [challenge.figure] : [], ...swarm.figures.map(f => f.name)];
  const figure = names.includes(chosen) ? chosen : challenge?.figure ?? 'most tasks on a node';
  const judged = challenge && figure === challenge.figure;
  const choose = (/** @type {string} */ name) => (chosen = name, set({}));
  return h('figure', { id: 'comparison' },
    h('figcaption', {},
      menu({ id: 'figure', 'aria-label': 'Metric', value: figure }, names.map(name => [name, name]), choose),
      judged && h('span.dim', {}, ' lower is better')),
    h('div.entrants', {}, judged ? judgedViews(shown) : figureViews(shown, figure)),
    h('p.context', {}, !challenge ? 'Each strategy has placed the services of this sandbox, before any "What if?".'
      : `Each bar is one workload, from seeds 1 to ${swarm.outcomes.length}. Below are their mean and range.`,
    ' "pack" fills one node after the other.',
    judged && ` Green bars pass. Lower bound: ${challenge.bound}`),
    problem);
}

/**
 * Draws the metric by which a challenge is graded.
 * @param {Entrant[]} shown Swarm is the first.
 */
function judgedViews(shown) {
  const outcomes = shown[0].outcomes.map(o => ({ ...o, figure: o.bound }));
  const bound = { name: 'Bound', outcomes, figures: [] };
  // A figure that is far above the bound is cut off, or nothing else could be seen.
  const valuesOf = (/** @type {Entrant} */ e) => e.outcomes.map(o => o.figure);
  const top = Math.min(Math.max(...shown.flatMap(valuesOf)), 4 * Math.max(...valuesOf(bound)) || Infinity);
  return [...shown, bound].map(e => entrantView(e, valuesOf(e), top, {
    passes: e === bound ? undefined : e.outcomes.map(o => o.passed),
    // Less than the bound is only possible by leaving tasks out.
    doubt: e.outcomes.some(o => o.figure < o.bound) ? 'tasks pending' : '',
  }));
}

/** @param {Entrant[]} shown @param {string} name */
function figureViews(shown, name) {
  const rows = shown.map(e => e.figures.find(f => f.name === name) ?? { values: [-1], decimals: 0 });
  const top = Math.max(...rows.flatMap(row => row.values));
  return rows.map(({ values, decimals }, i) =>
    entrantView(shown[i], values, top, { decimals, doubt: values.some(value => value < 0) ? 'unknown' : '' }));
}

/**
 * @param {Entrant} entrant
 * @param {number[]} values
 * @param {number} top
 * @param {{passes?: boolean[], decimals?: number, doubt: string}} options A doubt takes the place of the numbers.
 */
function entrantView({ name, script }, values, top, { passes, decimals, doubt }) {
  const mean = values.reduce((a, b) => a + b) / values.length;
  const [least, most] = [Math.min(...values), Math.max(...values)].map(value => rounded(value, decimals));
  return h('div.entrant', { key: name },
    h('div.seeds', { 'aria-hidden': true }, values.map((value, i) => h('i', {
      class: passes && (passes[i] ? 'good' : value > top ? 'bad cut' : 'bad'),
      style: `height:${percent(Math.max(0, value), top)}`,
      title: values.length > 1 && `Seed ${i + 1}: ${rounded(value, decimals)}`,
    }))),
    script ? button(name, () => replaceScript(script), { class: 'link', title: 'Edit this script' })
      : h('div', {}, name),
    h('b', { title: 'Mean' }, doubt ? '–' : rounded(mean, decimals)),
    h('div.dim', {}, doubt || values.length > 1 && (least === most ? 'always' : `${least}–${most}`)),
    passes && h('div', { class: passes.every(Boolean) ? 'good' : 'dim' }, `${passes.filter(Boolean).length} pass`));
}

/** @param {Editor} editor @param {Challenge} challenge */
export function gradeView(editor, challenge) {
  const { seed, script, revealed, running, mistake } = editor;
  const tries = entrantsOf(editor).filter(e => e.script);
  const last = !running && !mistake && tries.find(e => e.script === script);
  const miss = last && [...last.outcomes, ...last.unseen ?? []].find(o => !o.passed);
  const solved = last && !miss;
  const next = state.catalog.challenges[state.catalog.challenges.findIndex(({ id }) => id === challenge.id) + 1];
  const reveal = () => {
    set({ editor: { ...editor, revealed: true } });
    return enter(editor, 'Solution', { script: challenge.solution });
  };
  return h('div', { key: 'verdict', role: 'status' },
    solved && h('p', {}, h('b.good', {}, 'Solved. '), 'Your strategy also passes on ten seeds that you have not seen.'),
    miss && h('p', {}, h('b.warn', {}, 'Not yet. '),
      last.unseen ? `These ten pass, but on the new seed ${miss.seed}, ` : `On seed ${miss.seed}, `,
      miss.waiting > 0 ? `${count(miss.waiting, 'task')} could not be scheduled. `
        : `your result is ${rounded(miss.figure)} and the bound ${rounded(miss.bound)}. `,
      miss.seed !== seed && button(`Watch seed ${miss.seed}`, () => watchSeed(editor, miss.seed), { class: 'link' })),
    revealed && h('div.callout', {}, h('b', {}, 'A good solution'), h('pre', {}, challenge.solution),
      h('p', {}, prose(challenge.reasons))),
    tries.length > 0 && h('div.actions', {},
      solved && next && button('Next challenge', () => openChallenge(next.id), { class: 'primary' }),
      !revealed && button('Show a good solution', reveal)));
}
