// Strategies side by side: the figure of each on every seed of a challenge, and whether the last try holds.

import { post } from './api.js';
import { h } from './dom.js';
import { count, number, percent } from './format.js';
import { set, state } from './state.js';
import { openChallenge, replaceScript, watchSeed } from './strategy.js';
import { button, prose } from './widgets.js';

/** @typedef {import('./types.js').Challenge} Challenge */
/** @typedef {import('./types.js').Entrant} Entrant */

const shownTries = 3;

/**
 * Those who have played since the page was loaded, by challenge and first seed.
 * @type {Record<string, Entrant[]>}
 */
const entrants = {};

/** @param {Challenge} challenge @param {number} seed */
const entrantsOf = ({ id }, seed) => entrants[`${id} ${seed}`] ??= [];

/**
 * Plays a strategy on all seeds, unless it has been played. Without a name it is the user's next try.
 * @param {Challenge} challenge
 * @param {number} seed
 * @param {string} name
 * @param {{strategy?: string, script?: string}} player
 * @returns {Promise<import('./types.js').Mistake|undefined>}
 */
export async function enter(challenge, seed, name, player) {
  const all = entrantsOf(challenge, seed);
  const known = () => all.some(other => name ? other.name === name : other.script === player.script);
  if (known()) return;
  const { outcomes, mistake } = await post(`challenges/${challenge.id}`, {}, { seed, ...player });
  if (!outcomes || known()) return mistake;
  const tries = all.filter(other => other.script).length;
  all.push(name ? { name, outcomes } : { name: `Try ${tries + 1}`, outcomes, script: player.script });
  set({});
}

/** @param {number} figure */
const rounded = figure => number(+figure.toFixed(1));

/** @param {Challenge} challenge @param {number} seed */
export function comparisonView(challenge, seed) {
  const all = entrantsOf(challenge, seed);
  const swarm = all.find(({ name }) => name === 'Swarm');
  if (!swarm) return h('p.dim', {}, 'Playing Swarm\'s rule…');
  const bound = { name: 'Bound', outcomes: swarm.outcomes.map(o => ({ ...o, figure: o.bound, waiting: 0 })) };
  const named = (/** @type {string} */ name) => all.filter(e => e.name === name);
  const shown = [swarm, ...named('pack'), ...all.filter(e => e.script).slice(-shownTries), ...named('Solution'), bound];
  // A figure that is far above the bound is cut off, or nothing else could be seen.
  const highest = (/** @type {Entrant} */ e) => Math.max(...e.outcomes.map(o => o.figure));
  const top = Math.min(Math.max(...shown.map(highest)), 4 * highest(bound) || Infinity);
  return h('figure', { id: 'comparison' },
    h('figcaption', {}, h('b', {}, challenge.figure), h('span.dim', {}, ' · less is better')),
    h('div.entrants', {}, shown.map(entrant => entrantView(entrant, top, entrant !== bound))),
    h('p.context', {}, `Each bar is another workload, made from the seeds ${seed} to ${bound.outcomes.at(-1)?.seed}; `,
      `green ones pass. Below are their mean and range. Nobody beats the bound: ${challenge.bound}`));
}

/** @param {Entrant} entrant @param {number} top @param {boolean} judged */
function entrantView({ name, outcomes, script }, top, judged) {
  const figures = outcomes.map(o => o.figure);
  const [least, most] = [Math.min(...figures), Math.max(...figures)].map(rounded);
  const passed = outcomes.filter(o => o.passed).length;
  const counts = outcomes.every(o => o.figure >= o.bound); // less is only possible by leaving tasks out
  return h('div.entrant', { key: name },
    h('div.seeds', { 'aria-hidden': true }, outcomes.map(o => h('i', {
      class: judged && (o.passed ? 'good' : o.figure > top ? 'bad cut' : 'bad'),
      style: `height:${percent(o.figure, top)}`, title: `Seed ${o.seed}: ${rounded(o.figure)}`,
    }))),
    script ? button(name, () => replaceScript(script), { class: 'link', title: 'Edit this script' })
      : h('div', {}, name),
    h('b', { title: 'The mean' }, counts ? rounded(figures.reduce((a, b) => a + b) / figures.length) : '–'),
    h('div', { class: passed === outcomes.length ? 'good' : 'dim' }, judged ? `${passed} pass` : '\u00a0'),
    h('div.dim', {}, !counts ? 'tasks wait' : least === most ? 'always' : `${least}–${most}`));
}

/** @param {import('./types.js').Editor} editor @param {Challenge} challenge */
export function verdictView(editor, challenge) {
  const { seed, shown, revealed, running, mistake } = editor;
  const last = !running && !mistake && shown && entrantsOf(challenge, seed).find(e => e.script === shown);
  const miss = last && last.outcomes.find(o => !o.passed);
  const solved = last && !miss;
  const next = state.catalog.challenges[state.catalog.challenges.findIndex(({ id }) => id === challenge.id) + 1];
  const reveal = () => {
    set({ editor: { ...editor, revealed: true } });
    return enter(challenge, seed, 'Solution', { script: challenge.solution });
  };
  return h('div', { key: 'verdict', role: 'status' },
    solved && h('p', {}, h('b.good', {}, 'Solved. '), 'Your strategy also holds on the seeds that you have not seen.'),
    miss && h('p', {}, h('b.warn', {}, 'Not yet. '), `On seed ${miss.seed}, `,
      miss.waiting > 0 ? `${count(miss.waiting, 'task')} found no node. `
        : `your figure is ${rounded(miss.figure)} and the bound ${rounded(miss.bound)}. `,
      miss.seed !== seed && button(`Watch seed ${miss.seed}`, () => watchSeed(editor, miss.seed), { class: 'link' })),
    revealed && h('div.callout', {}, h('b', {}, 'A good solution'), h('pre', {}, challenge.solution),
      h('p', {}, prose(challenge.reasons))),
    last && h('div.actions', {},
      solved && next && button('Next challenge', () => openChallenge(next.id), { class: 'primary' }),
      !revealed && button('Show a good solution', reveal)));
}
