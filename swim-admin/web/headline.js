// The headline: the problems of the cluster, or that it has none. `swim top` and `swim info` have
// the same rules in `output/trouble.rs`.

import { byId, el, patch, printable, setAttribute } from './dom.js';
import * as format from './format.js';
import { shortened } from './table.js';

/**
 * Lists the problems, failures first. Each has a `severity` and a `text`, and may have a `note`
 * that explains it and a `link` to its panel.
 *
 * A member that has left is no problem. Neither is a raised local health score, which only makes
 * the agent's own timeouts longer.
 */
function findProblems(info, counts) {
  const problems = [];
  const failure = (text, more) => problems.push({ severity: 'failure', text, ...more });
  const warning = (text, more) => problems.push({ severity: 'warning', text, ...more });
  // Isolation comes first, because it makes everything else that the agent reports outdated.
  if (info.isolated) {
    const since = format.clock(info.isolated.since);
    const note = `nothing has arrived from other members since ${since}, so states may be outdated`;
    failure('this agent is isolated', { note });
  }
  if (counts.dead > 0) failure(`${format.count(counts.dead, 'member')} dead`);
  const { lost = 0, failing = 0 } = info.services ?? {};
  const link = '#services';
  if (lost > 0) failure(`${format.count(lost, 'service')} without a live member`, { link });
  if (failing > 0) failure(`${format.count(failing, 'service instance')} failing`, { link });
  const stored = info.services?.storage_problems ?? 0;
  if (stored > 0) {
    const note = '`swim services` on this agent lists them';
    failure(`${format.count(stored, 'problem')} with stored services`, { note });
  }
  const files = info.data_dir_problems ?? [];
  if (files.length > 0) failure('the data directory is not written', { note: files.join('; ') });
  if (info.failed_reload) failure('the last reload has failed', { note: info.failed_reload });
  const unbound = info.unbound_addresses ?? [];
  if (unbound.length > 0) {
    warning('this agent does not listen on all its addresses', { note: unbound.join('; ') });
  }
  if (counts.suspect > 0) warning(`${format.count(counts.suspect, 'member')} suspect`);
  const missing = info.members_missing;
  const awaited = info.members_awaited;
  if (awaited?.count > 0) {
    const note = `services may be incomplete until they return: ${firstNames(awaited.names, awaited.count)}`;
    warning(`${format.count(awaited.count, 'member')} awaited after the restart`, { note });
  } else if (missing?.count > 0) {
    const note = `not seen since this agent restarted: ${firstNames(missing.names, missing.count)}`;
    warning(`${format.count(missing.count, 'member')} missing`, { note });
  }
  const stale = info.members_stale;
  if (stale?.count > 0) {
    const note = `is TCP blocked? ${firstNames(stale.names, stale.count)}`;
    warning(`keys or services of ${format.count(stale.count, 'member')} do not arrive`, { note });
  }
  if (typeof info.maintenance === 'string') {
    warning('this host is in maintenance', { note: info.maintenance || null });
  }
  // `unreached` is more complete than the reason in `unready`.
  const reason = { note: info.unreached ?? info.unready };
  if (info.unready) warning('this agent is not ready', reason);
  else if (info.unreached) warning('a member does not reach or accept this agent', reason);
  return problems;
}

const firstNames = (names, count = names.length) => names.slice(0, 3).map(shortened).join(', ') + (count > 3 ? ', …' : '');

/** Names the services that have failed completely, and those that have failed in part. */
function serviceNotes(services) {
  const lists = [['down', services.names('dead')], ['degraded', services.names('suspect')]];
  return lists.filter(([, names]) => names.length > 0).map(([word, names]) => `${word}: ${firstNames(names)}`);
}

const span = (text, attributes = {}) => el('span', attributes, printable(text));

const capitalized = (text) => text[0].toUpperCase() + text.slice(1);

function show(severity, parts, ...notes) {
  setAttribute(byId('headline'), 'data-severity', severity);
  patch(byId('headline-text'), parts);
  patch(byId('headline-note'), notes);
}

/** Shows the state of the cluster. `counts` has the number of members in each state. */
export function showHeadline(info, counts, services) {
  const tally = Object.entries(counts).filter(([, count]) => count > 0)
    .map(([state, count]) => `${count.toLocaleString('en')} ${state}`).join(', ');
  const problems = findProblems(info, counts);
  if (problems.length === 0) {
    const text = counts.alive === 1 ? 'This agent is the only live member'
      : `All ${format.count(counts.alive, 'member')} alive`;
    show('ok', [el('span', {}, text)], span(tally));
    return;
  }
  const parts = problems.map(({ text, link }, index) => {
    const shown = index === 0 ? capitalized(text) : text;
    const content = link ? el('a', { href: link }, shown) : shown;
    return el('span', {}, content, index < problems.length - 1 ? ', ' : null);
  });
  const notes = problems.flatMap(({ note }) => (note ? span(`; ${note}`) : []));
  const names = serviceNotes(services).map((note) => span(`; ${note}`, { class: 'service-names' }));
  show(problems[0].severity, parts, span(tally), ...names, ...notes);
}

/** Shows that the page has no current data, so that an old "all alive" misleads nobody. */
export function showUnknownHeadline(note) {
  show('unknown', [el('span', {}, 'State of the cluster unknown')], span(note));
}
