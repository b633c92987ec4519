// The last log lines of a service or a task, with a search.

import { loadLogs } from './actions.js';
import { h } from './dom.js';
import { count, number, sentence } from './format.js';
import { isSimulated, set, state } from './state.js';
import { input } from './widgets.js';

let typing = 0;

/** @param {string} logSearch */
function search(logSearch) {
  set({ logSearch });
  clearTimeout(typing);
  typing = setTimeout(loadLogs, 250);
}

/**
 * Returns a line in which each occurrence of a text is marked.
 * @param {string} line @param {string} text
 */
function marked(line, text) {
  if (!text) return [line];
  const pattern = new RegExp(`(${text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')})`, 'i');
  return line.split(pattern).map((part, i) => i % 2 ? h('mark', {}, part) : part);
}

export function logsView() {
  const { logs, logSearch } = state;
  const heading = h('h3', {}, 'Recent logs');
  if (state.source.kind !== 'live') {
    return h('section', {}, heading,
      h('p.dim', {}, isSimulated() ? 'Simulated tasks write no logs.' : 'A recording has no logs.'));
  }
  const label = 'Search the logs';
  return h('section', { key: 'logs' }, heading,
    input({ id: 'log-search', type: 'search', placeholder: label, 'aria-label': label, value: logSearch }, search),
    h('pre', { id: 'logs', tabindex: 0 }, h('span', {}, typeof logs === 'string' ? sentence(logs || 'Loading')
      : logs.read === 0 ? 'No log output.'
        : logs.lines.flatMap((line, i) => [i > 0 && '\n', ...marked(line, logSearch)]))),
    typeof logs !== 'string' && [
      logSearch && h('p.caption', { id: 'log-count' }, `${number(logs.found)} of the last ${count(logs.read, 'line')}`,
        logs.found > logs.lines.length && `; the last ${logs.lines.length} are shown`),
      logs.problem && h('p.warn', {}, logs.problem),
    ]);
}
