// Small parts that several views use.

import { select } from './actions.js';
import { h, valueOf } from './dom.js';
import { cpus, gibibytes, number, percent } from './format.js';
import { isSimulated } from './state.js';

/** @param {number} color */
export const colorClass = color => `color${color % 8}`;

/** @param {number} color */
export const swatch = color => h('i.swatch', { class: colorClass(color) });

/** @param {string} text @param {() => unknown} action @param {Record<string, any>} [props] */
export const button = (text, action, props = {}) =>
  h('button', { type: 'button', onclick: () => void action(), ...props }, text);

/** @param {'task'|'node'|'service'} kind @param {string} id @param {string} text */
export const link = (kind, id, text) => button(text, () => select({ kind, id }), { class: 'link' });

/** @param {string} label @param {string} path @param {() => unknown} action @param {Record<string, any>} [props] */
export const iconButton = (label, path, action, props = {}) =>
  h('button.icon', { 'aria-label': label, title: label, onclick: () => void action(), ...props },
    h('svg', { viewBox: '0 0 16 16', 'aria-hidden': true }, h('path', { d: path })));

/**
 * @param {Record<string, any>} props
 * @param {string[][]} options Pairs of value and text.
 * @param {(value: string) => unknown} action
 */
export const menu = (props, options, action) =>
  h('select', { ...props, onchange: (/** @type {Event} */ event) => void action(valueOf(event)) },
    options.map(([value, text]) => h('option', { key: value, value }, text)));

/** @param {Record<string, any>} props @param {(value: string) => unknown} action */
export const input = (props, action) => h('input', {
  autocomplete: 'off', spellcheck: 'false', ...props,
  oninput: (/** @type {Event} */ event) => void action(valueOf(event)),
});

/** @param {number} part @param {number} whole */
export const bar = (part, whole) => h('span.bar', {}, h('i', { style: `width:${percent(part, whole)}` }));

/**
 * Sets what stands between backticks as code.
 * @param {string} text
 */
export const prose = text => text.split('`').map((piece, i) => i % 2 ? h('code', {}, piece) : piece);

/** @param {string} bottleneck */
export const isLimit = bottleneck => bottleneck !== 'idle' && bottleneck !== 'unknown';

const resources = /** @type {const} */ ([['cpu', 'CPU', cpus], ['memory', 'GiB', gibibytes]]);

/**
 * Shows what is used, if usage is given, and then what is reserved and free.
 * @param {Record<'cpu'|'memory', import('./types.js').Resource>} owner
 * @param {import('./types.js').Usage} [usage]
 * @param {import('./types.js').Task[]} [tasks] Each gets its own piece of the bar, if they are few.
 */
export const meters = (owner, usage, tasks) => resources.map(([name, unit, format]) => {
  const { total, reserved } = owner[name];
  const used = usage?.[name] ?? null;
  const free = format(Math.max(0, total - reserved));
  const share = `${format(reserved)} of ${format(total)} ${unit}`;
  /** @param {number} part */
  const width = part => `width:${percent(part, total)}`;
  const pieces = tasks && tasks.length <= 20 && tasks.map(task => task[name] !== undefined && h('i', {
    class: colorClass(task.color), style: width(task[name] ?? 0),
    title: `${task.name} reserves ${format(task[name] ?? 0)} ${unit}`,
  }));
  const reservations = pieces ? h('span.bar', {}, pieces) : bar(reserved, total);
  const title = `${share} reserved, ${free} free`;
  if (usage && (name === 'cpu' || !isSimulated())) { // a simulation knows nothing of the use of memory
    return h('div.meter.used', { title, class: total > 0 && (used ?? 0) >= 0.9 * total && 'full' },
      h('span.caption', {},
        h('b', {}, used === null ? `${name === 'cpu' ? 'CPU' : 'Memory'} usage unknown`
          : [`${format(used)} of ${format(total)} ${unit}`, h('span.optional', {}, ' used')]),
        h('span', { class: total > 0 && reserved >= 0.9 * total && 'warn' }, `${format(reserved)} reserved`)),
      bar(used ?? 0, total), reservations);
  }
  return h('div.meter', { title, class: usage && reserved === 0 && 'unreserved' },
    h('span.caption', {},
      h('span', {}, share, h('span.optional', {}, ' reserved')),
      h('span', { class: total > 0 && reserved >= 0.9 * total && 'warn' }, `${free} free`)),
    reservations);
});

/** @param {string[][]} pairs */
export const facts = pairs => h('dl', {}, pairs.map(([name, value]) => [h('dt', {}, name), h('dd', {}, value)]));

/** @param {string[]} headings @param {import('./dom.js').View[]} rows */
export const table = (headings, rows) => h('table', {},
  h('thead', {}, h('tr', {}, headings.map(text => h('th', {}, text)))), h('tbody', {}, rows));

/** @param {number} n */
export const more = n => n > 0 && h('p.dim', {}, `and ${number(n)} more`);
