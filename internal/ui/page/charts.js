// What a node, a service or a task uses: charts over time, with scalings and updates marked.

import { load, loadHistory } from './actions.js';
import { h } from './dom.js';
import { bytes, millis, number, sentence } from './format.js';
import { isSimulated, set, state, timeText } from './state.js';
import { button } from './widgets.js';

/**
 * @typedef {import('./types.js').Charts} Charts
 * @typedef {import('./types.js').Chart} Chart
 */

const width = 360, height = 56;
const listedMarks = 4;

/** @type {Record<Chart['unit'], (value: number) => string>} */
const formats = {
  cores: value => `${number(value)} ${number(value) === '1' ? 'core' : 'cores'}`,
  bytes,
  share: value => `${Math.round(100 * value)}%`,
  count: number,
  millis,
};

export function chartsView() {
  const { charts, minutes, selection } = state;
  if (state.source.kind !== 'live' && typeof charts === 'string') return null;
  // A simulation keeps only the last seconds of nodes and tasks.
  const spans = isSimulated() && selection?.kind !== 'service' ? [] : [5, 15, 60];
  /** @param {number} minutes */
  const choose = minutes => {
    set({ minutes });
    if (isSimulated()) load();
    else loadHistory();
  };
  return h('section', { id: 'charts' },
    h('div.heading', {}, h('h3', {}, 'Usage'), spans.map(n =>
      button(`${n} min`, () => choose(n), { class: 'quiet', 'aria-pressed': n === minutes }))),
    ...typeof charts === 'string' ? [h('p.dim', {}, sentence(charts || 'Loading'))] : historyView(charts));
}

/** @param {Charts} all */
function historyView(all) {
  const began = all.since > all.from && ` Metrics start at ${timeText(all.since)}.`;
  if (all.charts.length === 0) {
    return [h('p.dim', {}, 'No metrics. They are collected only for running replicas and connected nodes.',
      began)];
  }
  const age = Math.max(0, Math.round((all.to - all.latest) / 1000));
  // Older samples say nothing about the present. In large clusters, samples are several seconds apart.
  const freshFor = 7 + 3 * Math.min(10, (all.latest - (all.times.at(-2) ?? 0)) / 1000);
  return [
    all.charts.map(chart => chartView(all, chart, age <= freshFor)),
    h('div.caption', {}, h('span', {}, timeText(all.from)), h('span', {}, timeText(all.to))),
    !isSimulated() &&
      h('p.caption', { class: age > freshFor && 'warn' }, `The last sample is ${number(age)} s old.`, began),
    all.marks.slice(-listedMarks).map(({ time, kind, text }) =>
      h('p.change', { class: kind }, h('span.dim', {}, timeText(time)), ' ', text)),
  ];
}

/**
 * Returns the index of the sample that is nearest to a time, -1 if the time is before the first or after the last.
 * @param {number[]} times @param {number} time
 */
function nearest(times, time) {
  const next = times.findIndex(t => t >= time);
  return next <= 0 ? -1 : times[next] - time < time - times[next - 1] ? next : next - 1;
}

/**
 * Returns the points of each run of known values. Unknown values leave a gap.
 * @param {(number|null)[]} values @param {(value: number, i: number) => number[]} point
 */
function runs(values, point) {
  /** @type {number[][][]} */
  const all = [[]];
  values.forEach((value, i) => value === null ? all.push([]) : all[all.length - 1].push(point(value, i)));
  return all.filter(run => run.length > 0);
}

/** @param {number[][]} run A single point becomes a dot. */
const line = run => `M${run.map(point => point.map(n => n.toFixed(1)).join(' ')).join('L')}h0`;

/** @param {Charts} all @param {Chart} chart @param {boolean} fresh */
function chartView({ from, to, times, marks }, { title, unit, values, limits = [], limitName }, fresh) {
  const format = formats[unit];
  const peak = Math.max(...values.map(value => value ?? 0));
  const highestLimit = Math.max(0, ...limits.map(limit => limit ?? 0));
  // A limit far above the use would flatten the chart.
  const showsLimit = highestLimit > 0 && highestLimit < 10 * peak;
  const top = unit === 'share' ? 1 : 1.1 * Math.max(peak, showsLimit ? highestLimit : 0, unit === 'cores' ? 0.05 : 1);
  /** @param {number} time */
  const x = time => width * (time - from) / (to - from);
  /** @param {number} value @param {number} i */
  const point = (value, i) => [x(times[i]), height * (1 - value / top)];
  const known = runs(values, point);

  const { pointedAt } = state;
  const shown = pointedAt ? nearest(times, pointedAt) : fresh ? times.length - 1 : -1;
  const [value, limit] = [values[shown] ?? null, limits[shown]];
  const reading = value === null ? 'unknown' : format(value);
  /** @param {PointerEvent} event */
  const onpointermove = ({ currentTarget, clientX }) => {
    const box = /** @type {Element} */ (currentTarget).getBoundingClientRect();
    set({ pointedAt: from + (to - from) * (clientX - box.left) / box.width });
  };
  return h('figure.chart', { key: title },
    h('figcaption', {}, h('span', {}, title, ' ', h('b', {}, reading),
      !!limit && h('span.dim', {}, `, ${limitName} ${format(limit)}`)),
    h('span.dim', {}, pointedAt ? timeText(pointedAt) : `peak ${format(peak)}`)),
    h('svg', {
      viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', role: 'img',
      'aria-label': `${title}: ${reading}, peak ${format(peak)}`,
      onpointermove, onpointerleave: () => set({ pointedAt: 0 }),
    },
    h('path.area', { d: known.map(run => `${line(run)}V${height}H${run[0][0].toFixed(1)}z`).join('') }),
    h('path.limit', { d: showsLimit ? runs(limits.map(limit => limit || null), point).map(line).join('') : '' }),
    ['scale', 'update'].map(kind => h('path.change', {
      class: kind, d: marks.filter(m => m.kind === kind).map(m => `M${x(m.time).toFixed(1)} 0V${height}`).join(''),
    })),
    h('path.value', { d: known.map(line).join('') }),
    h('path.pointer', { d: pointedAt ? `M${x(pointedAt).toFixed(1)} 0V${height}` : '' })));
}
