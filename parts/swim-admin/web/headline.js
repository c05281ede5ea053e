// The headline: the problems that the agent reports, or that there are none.

import { byId, el, patch, printable, setAttribute } from './dom.js';
import * as format from './format.js';
import { shortened } from './names.js';
import { SERVICES_URL } from './route.js';

const firstNames = (names) => shortened(names.slice(0, 3)).join(', ') + (names.length > 3 ? ', …' : '');

/** Names the services that are down, are degraded, have a warning, or have a failed or a missed deploy. */
function serviceNotes(services, affected) {
  const lists = Object.entries({
    ...services?.troubledNames(),
    'failed deploy': affected?.failed_deploys.names ?? [],
    'missed deploy': affected?.missed_deploys.names ?? [],
  });
  return lists.filter(([, names]) => names.length > 0).map(([word, names]) => `${word}: ${firstNames(names)}`);
}

const span = (text, attributes = {}) => el('span', attributes, printable(text));

const capitalized = (text) => text[0].toUpperCase() + text.slice(1);

function show(severity, parts, ...notes) {
  setAttribute(byId('headline'), 'data-severity', severity);
  patch(byId('headline-text'), parts);
  patch(byId('headline-note'), notes);
}

/** Shows the state of the cluster. `services` is null if their data is old. */
export function showHeadline({ problems, members: counts, affected }, services) {
  const tally = Object.entries(counts).filter(([, count]) => count > 0)
    .map(([state, count]) => `${count.toLocaleString('en')} ${state}`).join(', ');
  if (problems.length === 0) {
    const text = counts.alive === 1 ? 'This agent is the only live member'
      : `All ${format.count(counts.alive, 'member')} alive`;
    show('ok', [el('span', {}, text)], span(tally));
    return;
  }
  const parts = problems.map(({ text, in_services: inServices }, index) => {
    const shown = index === 0 ? capitalized(text) : text;
    const content = inServices ? el('a', { href: SERVICES_URL }, shown) : shown;
    // A focused link stays on its problem when the number changes.
    return el('span', { 'data-key': text.replace(/\d/g, '') }, content, index < problems.length - 1 ? ', ' : null);
  });
  const notes = problems.flatMap(({ note }) => (note ? span(`; ${note}`) : []));
  const names = serviceNotes(services, affected).map((note) => span(`; ${note}`, { class: 'service-names' }));
  show(problems[0].severity, parts, span(tally), ...names, ...notes);
}

/** Shows that the page has no current data, so that an old "all alive" misleads nobody. */
export function showUnknownHeadline(note) {
  show('unknown', [el('span', {}, 'State of the cluster unknown')], span(note));
}
