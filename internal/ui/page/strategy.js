// A strategy of one's own: the editor, and the challenges around it. A script from a link runs only after a click.

import { openSource, sourceSignal } from './actions.js';
import { addressOf, opensEditor, sandboxLink, withDraft } from './address.js';
import { messageOf, post } from './api.js';
import { comparisonView, enter, gradeView } from './comparison.js';
import { h, valueOf } from './dom.js';
import { edit, endEdit, openChallenge, replaceScript, update } from './draft.js';
import { examples, reference } from './examples.js';
import { set, state, stepAt } from './state.js';
import { button, facts, menu, prose } from './widgets.js';

/** @typedef {import('./types.js').Editor} Editor */

/** The scripts that have run since the page was loaded. The back button need not ask for them again. */
const accepted = new Set();

const firstScript = Object.values(examples)[0];

/**
 * Opens a link with a challenge or a script. Until the script runs, the map shows what Swarm's rule does.
 * @param {string} link
 * @param {number} step
 * @param {AbortSignal} signal
 */
export async function openEditor(link, step, signal) {
  const fields = new URLSearchParams(link);
  const [script, draft] = [fields.get('script'), fields.get('draft')];
  const seed = Number(fields.get('seed') ?? 1);
  const hasRun = script !== null && (accepted.has(script) || script === history.state?.ran);
  fields.delete('draft');
  const whole = String(fields), hasChanges = fields.has('changes');
  for (const name of ['script', 'changes']) fields.delete(name);
  const start = String(fields);
  const id = await post('link', {}, new Blob([hasChanges ? whole : start]), signal);
  const preset = fields.has('challenge') ? firstScript : undefined;
  const pending = script === null ? '' : whole;
  const editor = { start, seed, signal, preset, pending, step, script: draft ?? script ?? firstScript };
  if (!pending) editor.step = -1;
  await openSource(id, { fromAddress: true, step: pending ? -1 : step, begin: { editor } });
  if (signal.aborted) return;
  const challenge = state.catalog.challenges.find(({ id }) => id === fields.get('challenge'));
  update({ challenge });
  set({ groupBy: challenge?.group ?? '' });
  if (hasRun) await run(script);
  for (const [name, strategy] of [['Swarm', 'spread'], ['pack', 'pack']]) {
    if (!signal.aborted) await enter({ ...editor, challenge }, name, { strategy });
  }
}

/** Places the services again, and repeats the changes of the sandbox. */
async function run(script = state.editor?.script ?? '') {
  const { editor } = state;
  if (!editor || editor.running) return;
  const signal = sourceSignal();
  /** @param {Partial<Editor>} changes */
  const updateIfOpen = changes => editor.signal.aborted || update(changes);
  const link = sandboxLink().includes('&changes=') ? sandboxLink() : editor.start;
  endEdit(); // whatever happens, a reload keeps the script
  update({ running: true, mistake: undefined });
  try {
    let { id, mistake } = await post('run', {}, { link, script }, signal);
    signal.throwIfAborted();
    if (id) {
      accepted.add(script);
      const ran = { ...state.editor ?? editor, shown: script, pending: '', step: -1 };
      const begin = { editor: ran, groupBy: state.groupBy };
      await openSource(id, { fromAddress: true, step: editor.step, begin });
      mistake = await enter(editor, '', { script });
    }
    updateIfOpen({ running: false, mistake });
  } catch (error) {
    updateIfOpen({ running: false, mistake: signal.aborted ? undefined : { text: messageOf(error) } });
  }
}

/**
 * Enter keeps the indentation, and with Ctrl it runs the script. Backspace takes back a whole level. Tab is left to
 * those who have no mouse.
 * @param {KeyboardEvent} event
 */
function onkeydown(event) {
  const area = /** @type {HTMLTextAreaElement} */ (event.target);
  const { value, selectionStart, selectionEnd } = area;
  const line = value.slice(0, selectionStart).split('\n').at(-1) ?? '';
  if (event.key === 'Backspace' && selectionStart === selectionEnd && /^( {4})+$/.test(line)) area.selectionStart -= 4;
  if (event.key !== 'Enter' || event.isComposing) return;
  if (event.ctrlKey || event.metaKey) return void run();
  const indentation = /^\s*/.exec(line)?.[0] + (line.endsWith(':') ? '    ' : '');
  if (document.execCommand('insertText', false, `\n${indentation}`)) event.preventDefault();
}

/** Opens the editor beside the user's sandbox. A script cannot continue a lesson or a real cluster. */
function editInSandbox() {
  const link = addressOf('sandbox').startsWith('nodes=') ? addressOf('sandbox') : 'nodes=5';
  location.hash = opensEditor(link) ? link : withDraft(link, firstScript);
}

export function challengeListView() {
  return [
    h('h2.further', {}, 'Write your own strategy'),
    h('p.answer', {}, 'A few lines decide where each task goes. Beat Swarm in a challenge, or ',
      button('try them in a sandbox', editInSandbox, { class: 'link' }), '.'),
    state.catalog.challenges.map(({ id, title, summary }, i) =>
      h('button.lesson-link', { 'aria-current': id === state.editor?.challenge?.id, onclick: () => openChallenge(id) },
        h('span.number', {}, 'ABCD'[i]), h('b', {}, title), h('span.dim', {}, summary))),
  ];
}

/** @param {Editor} editor */
export function editorView(editor) {
  const { challenge, script, shown, running, seed } = editor;
  const mistake = editor.mistake ?? (script === shown ? state.mistake : undefined);
  const step = stepAt(state.step);
  const [strategy, advice] = !shown ? ['Swarm\'s rule', ', until you choose "Run".']
    : step && !step.scripted ? ['the strategy from "What if?"', ', until you choose "Run".']
    : [script === shown ? 'your strategy' : 'the script that ran last', '. Choose a task to see the scores.'];
  const lines = script.split('\n');
  return h('section', { id: 'strategy' },
    challenge ? [
      h('p.context', {}, `Challenge: ${challenge.title}`), h('p', {}, prose(challenge.situation)),
      h('h2', {}, challenge.question),
    ] : [
      h('p.context', {}, 'Custom strategy'),
      h('p', {}, '"Run" reschedules the services of this sandbox. Your script also decides after each "What if?".'),
    ],
    h('div.bench', { key: 'bench' },
      h('div', {},
        h('div.editor', {},
          h('div.lines', { 'aria-hidden': true },
            lines.map((_, i) => h('div', { class: i + 1 === mistake?.line && 'bad' }, i + 1))),
          h('textarea', {
            id: 'script', 'aria-label': 'Your strategy', value: script, rows: Math.max(7, lines.length + 1),
            wrap: 'off', spellcheck: 'false', autocapitalize: 'off', autocorrect: 'off', onkeydown,
            oninput: (/** @type {Event} */ event) => edit(valueOf(event)), onchange: endEdit,
          })),
        h('div.actions', {},
          button(running ? 'Running…' : 'Run', run, { id: 'run', class: 'primary', title: 'Ctrl+Enter' }),
          menu({ id: 'examples', 'aria-label': 'Examples', value: '' },
            [['', 'Start from an example…'], ...Object.keys(examples).map(name => [name, name])],
            name => replaceScript(examples[name]))),
        mistake && h('p.callout.problem.mistake', { role: 'alert' }, mistake.text),
        challenge && gradeView(editor, challenge),
        h('details', { key: 'reference' }, h('summary.dim', {}, 'Script reference'),
          h('p', {}, prose(reference.rule)), facts(reference.fields))),
      comparisonView(editor)),
    h('p.context.caption', {}, `The map shows ${strategy}`, challenge && ` on seed ${seed}`, advice,
      state.noLink && ` ${state.noLink} "Run" and a reload discard its changes.`));
}
