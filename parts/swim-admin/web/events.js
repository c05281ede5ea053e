// The list of events, their descriptions, and announcements for screen readers.

import { agentTime } from './clock.js';
import { byId, el, patch, printable, setText } from './dom.js';
import * as format from './format.js';
import { stateOf } from './instances.js';

/** Maximum number of events in the list. */
const MAX_LISTED = 200;
/** Maximum number of requested events of one type. The page stores twice as many in all. */
export const MAX_STORED = 512;
/** More equal changes of a member's instances than this share an entry. */
const MAX_UNFOLDED = 3;
/** Only `MAX_STORED` events are kept, so a higher count in such an entry may be too low. */
const MAX_COUNTED = 200;
/** Maximum milliseconds between two changes in such an entry. */
const FOLD_GAP = 5_000;
/** Milliseconds between two announcements. */
const ANNOUNCE_INTERVAL = 5_000;
/** Maximum length of a payload in the list. */
const MAX_PAYLOAD_LENGTH = 200;

/** The words for each cause. The commands have the same in `output/cause.rs`. */
const REASONS = {
  probe_failed: 'no answer to pings',
  rumor: 'learned by gossip',
  anti_entropy: 'learned from a member list',
  suspicion_expired: 'went silent',
  crashed: 'crashed',
  first_hand: 'it answered this agent',
  refutation: 'it refuted the report',
  restarted: 'it restarted',
  own_word: 'announced by itself',
  removed: 'removed with swim force-leave',
  pruned: 'removed with swim force-leave --prune',
  reaped: 'its entry was deleted',
  conflict: 'two agents use this name',
};

/** The words after a member's name, for the types of events that are no verb of their own. */
const VERBS = { suspected: 'is suspected', updated: 'was updated', forgotten: 'was reaped', conflict: 'has a name conflict' };
const verbOf = (type) => VERBS[type] ?? type;

/** Says that an instance has a status, or had it. */
function statusText(status, isPast = false) {
  if (status === 'warning') return isPast ? 'had a warning' : 'has a warning';
  return `${isPast ? 'was' : 'is'} ${status === 'maintenance' ? 'in maintenance' : status}`;
}

const nameElement = (name) => el('bdi', { class: 'event-name' }, printable(name));

/** Returns the description of an event, as children of an element. */
function describe(event) {
  if (event.type === 'missed') return [`${format.count(event.missed, 'event')} missed`];
  if (event.type === 'user' || event.type === 'query') return describeUserEvent(event);
  if (event.type === 'service') return describeServiceEvent(event);
  // Only the agent's own refutation leaves the state as it was.
  return [nameElement(event.name), ` ${verbOf(event.type)}`, reasonElement(event, event.old_state === event.state)];
}

/** Returns the reason of an event, and the member that reported it. `isOwn` if it is about the agent. */
export function reasonElement({ type, name, by, reason, changed, old_address: oldAddress }, isOwn) {
  const changes = Object.entries(changed ?? {}).map(([key, value]) =>
    printable(value === null ? `${key} is gone` : `${key}=${value}`));
  const hasCrashed = reason === 'crashed';
  // A death has only two causes, however the agent has learned of it.
  const cause = type === 'died' && !hasCrashed ? 'suspicion_expired' : reason;
  const parts = [changes.length > 0 ? changes.join(', ')
    : REASONS[cause] ?? printable(cause).replaceAll('_', ' ')];
  if (by !== null && by !== name) {
    let source = 'reported by';
    if (type === 'suspected' || (type === 'died' && !hasCrashed)) source = 'suspected by';
    // If the agent refutes an accusation against itself, `by` may have only passed it on.
    else if (type === 'refuted' && isOwn && !oldAddress) source = 'accused via';
    parts.push(`, ${source} `, el('bdi', {}, printable(by)));
  }
  return el('span', { class: 'reason' }, ...parts);
}

/** Describes a change of the health of an instance, or an entry of `fold`. */
export function describeServiceEvent({ service, id, member, old_status: old, status, reason, folded }) {
  if (folded !== undefined) return describeFolded(folded);
  const name = id.toLowerCase() === service ? service : `${service} (${id})`;
  const why = reason ?? (old && statusText(old, true));
  return [nameElement(name), ' on ', nameElement(member), ` ${printable(statusText(status))}`,
    ...(why ? [el('span', { class: 'reason' }, el('bdi', {}, printable(why)))] : [])];
}

function describeFolded(events) {
  const [{ member, status, reason }] = events;
  const services = [...new Set(events.map(({ service }) => service))].sort();
  const names = `${services.slice(0, MAX_UNFOLDED).join(', ')}${services.length > MAX_UNFOLDED ? ', …' : ''}`;
  const why = reason && events.every((event) => event.reason === reason) ? `: ${reason}` : '';
  const verb = statusText(status).replace(/^is/, 'are').replace(/^has/, 'have');
  const count = events.length > MAX_COUNTED ? `Over ${MAX_COUNTED} instances` : format.count(events.length, 'instance');
  return [`${count} on `, nameElement(member), ` ${printable(verb)}`,
    el('span', { class: 'reason' }, el('bdi', {}, printable(names)), el('bdi', {}, printable(why)))];
}

/**
 * Replaces many equal changes of a member's instances by one entry, which has them in `folded`. They
 * would push their cause out of view. Both lists have the newest first.
 */
export function fold(events) {
  const groups = [];
  const latestOf = new Map();
  for (const event of events.toReversed()) {
    const group = event.type === 'service' ? latestOf.get(event.member) : undefined;
    const last = group?.at(-1);
    if (group && last.status === event.status && Date.parse(event.time) - Date.parse(last.time) <= FOLD_GAP) {
      group.push(event);
    } else {
      groups.push([event]);
      if (event.type === 'service') latestOf.set(event.member, groups.at(-1));
    }
  }
  return groups.flatMap((group) => (group.length > MAX_UNFOLDED ? { ...group[0], folded: group } : group)).reverse();
}

/** Returns a text that differs between events, for `data-key`. */
export const eventKey = ({ time, type, name, member, id }) => JSON.stringify([time, type, name ?? member, id]);

function describeUserEvent(event) {
  const payload = event.payload_left_out ? '(payload hidden from you)'
    : event.payload ?? (event.payload_base64 && `base64 ${event.payload_base64}`) ?? '';
  const shortened = payload.length > MAX_PAYLOAD_LENGTH ? `${payload.slice(0, MAX_PAYLOAD_LENGTH)}…` : payload;
  const kind = event.type === 'user' ? 'event ' : 'query ';
  const parts = [kind, nameElement(event.name), ' from ', nameElement(event.origin)];
  if (shortened !== '') parts.push(el('span', { class: 'reason' }, el('bdi', {}, printable(shortened))));
  return parts;
}

/** Returns the mark of an event, which sets its colour: the new state, or the type. */
export function eventMark(event) {
  if (event.type === 'service') return stateOf(event.status);
  return event.type === 'updated' ? 'updated' : event.state ?? event.type;
}

/** The words for each cause of a gap. The commands have the same in `commands/completeness.rs`. */
const GAPS = {
  joining: 'The agent had not joined',
  isolated: 'The agent received nothing from other members',
  stale: 'The agent may have been cut off from some members',
  suspended: 'The host slept, or its clock jumped,',
};

function describeGap({ cause, event_type: type, from, until }) {
  const dropped = type ? `"${printable(type)}" events are missing` : 'Events are missing';
  const words = cause === 'dropped' ? dropped : GAPS[cause] ?? `The agent was ${printable(cause)}`;
  return `${words}${from ? ` from ${format.clock(from.time)}` : ''} until ${until ? format.clock(until.time) : 'now'}.`;
}

/** Says from when a history is complete. */
export function completenessText({ since, is_start: isStart, gaps }) {
  const start = `Complete since ${format.clock(since.time)}${isStart ? ', when the agent started' : ''}`;
  return [`${start}${gaps.length > 0 ? ', with gaps' : ''}.`, ...gaps.map(describeGap),
    'Any older deaths and outages are in the agent\'s log.'].join(' ');
}

/**
 * Keeps at most `limit` events, of which the newest is first. The most frequent types lose their
 * oldest ones, so that user events displace no death. `onDrop` gets each of those.
 */
function keepFairly(events, limit, onDrop) {
  const counts = [...Map.groupBy(events, ({ type }) => type).values()].map(({ length }) => length);
  let share = limit;
  while (counts.reduce((sum, count) => sum + Math.min(count, share), 0) > limit) share -= 1;
  const seen = new Map();
  return events.filter((event) => {
    seen.set(event.type, (seen.get(event.type) ?? 0) + 1);
    if (seen.get(event.type) > share) onDrop(event);
    return seen.get(event.type) <= share;
  });
}

export class Events {
  constructor() {
    this.list = byId('events');
    this.note = el('p', { id: 'events-complete', class: 'muted' });
    // It shares the padding of a panel's title.
    this.list.before(el('div', { class: 'panel-head' }, this.note));
    /** The time of the last event of each type that the agent or the page has dropped. Null is any type. */
    this.dropped = new Map();
    /** The newest first. */
    this.stored = [];
    /** The day on which the list was drawn. Times of other days have a date. */
    this.shownOn = null;
    /** Texts for the next announcement. */
    this.announcements = [];
    this.announcedAt = -Infinity;
  }

  /** Adds events, the oldest first. Changes of state are announced if they are `live`, not past ones. */
  add(events, live) {
    if (events.length === 0 && this.shownOn === format.today()) return;
    this.shownOn = format.today();
    const onDrop = ({ type, time, folded }) => this.noteDropped(type, folded?.at(-1).time ?? time);
    if (events.some(({ type }) => type === 'missed')) this.noteDropped(null, new Date(agentTime()).toISOString());
    this.stored = keepFairly([...events.toReversed(), ...this.stored], 2 * MAX_STORED, onDrop);
    patch(this.list, keepFairly(fold(this.stored), MAX_LISTED, onDrop).map(createItem));
    byId('no-events').hidden = this.stored.length > 0;
    if (!live) return;
    for (const event of events) {
      if (event.type === 'service') this.announce(`${event.service} on ${event.member} ${statusText(event.status)}`);
      else if (event.old_state !== event.state) this.announce(`${event.name} ${verbOf(event.type)}`);
    }
  }

  noteDropped(type, time) {
    if (time > (this.dropped.get(type) ?? '')) this.dropped.set(type, time);
  }

  /** Shows from when the list is complete. `complete` is the agent's statement about its last answer. */
  showCompleteness(complete) {
    const isDropped = ({ cause }) => cause === 'dropped';
    for (const gap of complete.gaps.filter(isDropped)) this.noteDropped(gap.event_type, gap.until.time);
    const dropped = [...this.dropped].filter(([, time]) => time >= complete.since.time)
      .map(([type, time]) => ({ cause: 'dropped', event_type: type, until: { time } }));
    setText(this.note, completenessText({ ...complete, gaps: [...dropped, ...complete.gaps.filter((gap) => !isDropped(gap))] }));
  }

  /** Returns the stored events of a member, the newest first. */
  of(member) {
    return this.stored.filter((event) => event.name === member && 'address' in event);
  }

  /** Announces a change of state to screen readers. Changes in quick succession share one text. */
  announce(change) {
    this.announcements.push(printable(change));
    if (this.announcements.length > 1) return;
    const delay = Math.max(300, this.announcedAt + ANNOUNCE_INTERVAL - performance.now());
    setTimeout(() => {
      const text = this.announcements.slice(0, 3).join(', ');
      const more = this.announcements.length - 3;
      byId('announce').textContent = more > 0 ? `${text}, and ${format.count(more, 'more change')}` : text;
      this.announcements = [];
      this.announcedAt = performance.now();
    }, delay);
  }
}

/** Returns the time of an event. The tooltip always has the date. */
export const timeElement = (time) =>
  el('time', { datetime: time, title: format.dateTime(time) }, format.clock(time));

function createItem(event) {
  if (event.type === 'restart') return el('li', { class: 'separator' }, 'The agent has restarted.');
  // The time of missed events is unknown.
  const time = event.time === undefined ? el('time', {}, 'earlier') : timeElement(event.time);
  return el('li', { 'data-key': eventKey(event), 'data-mark': eventMark(event) }, time, el('div', {}, ...describe(event)));
}
