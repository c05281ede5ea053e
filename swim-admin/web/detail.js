// The dialog with the details and the history of one member. It is open while the URL names a
// member.

import { ErrorResponse, getJson } from './api.js';
import { byId, el, patch, printable, setText } from './dom.js';
import { describeServiceEvent, eventMark, reasonElement, timeElement } from './events.js';
import * as format from './format.js';
import { rowOfMember, worstFirst } from './instances.js';
import { enterMemberUrl, leaveMemberUrl, memberInUrl } from './route.js';
import { escapePattern } from './store.js';
import { stateOf } from './table.js';

/** Number of keys that the dialog shows, and of characters of each value. */
const MAX_KEYS = 100;
const MAX_VALUE = 200;
/** Number of instances that the dialog shows. */
const MAX_INSTANCES = 100;

export class Detail {
  /**
   * `eventsOf(name)` returns the events of a member that the page has received. `onToggle()` is
   * called after the dialog has opened or closed.
   */
  constructor({ eventsOf, onToggle }) {
    this.eventsOf = eventsOf;
    this.onToggle = onToggle;
    this.name = null;
    this.dialog = byId('detail');
    byId('detail-close').addEventListener('click', () => this.dialog.close());
    this.dialog.addEventListener('close', () => this.onClosed());
    window.addEventListener('hashchange', () => this.followUrl());
    // A click outside closes the dialog.
    this.dialog.addEventListener('click', (event) => {
      if (event.target === this.dialog) this.dialog.close();
    });
  }

  /** Opens the details of a member from the list. */
  open(name) {
    enterMemberUrl(name);
    this.followUrl();
  }

  /** Shows the member that the URL names, or closes the dialog if it names none. */
  followUrl() {
    const name = memberInUrl();
    this.name = name;
    this.onToggle();
    if (name === null) {
      this.dialog.close();
      return;
    }
    setText(byId('detail-name'), printable(name));
    byId('detail-body').replaceChildren(el('p', { class: 'muted' }, 'Loading.'));
    if (!this.dialog.open) this.dialog.showModal();
    this.load(name);
  }

  onClosed() {
    // The event is late if the URL has closed the dialog, or has opened it again since.
    if (this.name === null || this.dialog.open) return;
    this.name = null;
    this.onToggle();
    leaveMemberUrl();
  }

  /** Reloads the details, unless the dialog is closed or the user has selected text. */
  async refresh() {
    if (this.name !== null && getSelection().isCollapsed) await this.load(this.name);
  }

  async load(name) {
    let parts;
    try {
      const [details, keys] = await Promise.all([loadMember(name, this.eventsOf(name)), loadKeys(name)]);
      const { member, missing, history, service_history: changes = [] } = details;
      const instances = worstFirst(details.instances ?? []);
      // A member that was removed from the list may still have a history.
      parts = member === null ? [absentNotice(missing)]
        : [memberFacts(member), metadataSection(member)];
      if (instances.length > 0) parts.splice(1, 0, servicesSection(instances));
      if (keys.refusal) parts.push(refusedKeysSection(keys.refusal));
      else if (keys.entries.length > 0) parts.push(keysSection(keys));
      const entries = [...changes, ...history].sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
      parts.push(historySection(entries, name === details.agent));
    } catch (error) {
      const unknown = error instanceof ErrorResponse && error.status === 404;
      parts = [unknown ? notice('This agent knows no member with this name.')
        : el('p', { class: 'error' }, printable(error.message))];
    }
    if (this.name === name) patch(byId('detail-body'), parts);
  }
}

const notice = (text) => el('p', { class: 'empty' }, text);

/** Explains why a known member is not listed. `missing` is its address before a restart, if any. */
function absentNotice(missing) {
  if (!missing) return notice('This member is no longer in the member list.');
  return notice(`Not seen since this agent restarted. The last known address is ${missing}.`);
}

/** Returns a member and its history, the newest first. */
async function loadMember(name, events) {
  // Browsers resolve these two names as relative paths.
  if (name !== '.' && name !== '..') {
    try {
      return await getJson(`/v1/members/${encodeURIComponent(name)}`);
    } catch (error) {
      if (!(error instanceof ErrorResponse) || error.status !== 404) throw error;
    }
  }
  const { members } = await getJson(`/v1/members?name=${encodeURIComponent(`^${escapePattern(name)}$`)}`);
  if (members.length === 0) throw new ErrorResponse(404, 'no such member');
  return { member: members[0], history: events };
}

/** Returns a term and its description for a `dl`. */
const fact = (term, ...values) => [el('dt', {}, term), el('dd', {}, ...values)];

function memberFacts(member) {
  const seen = member.last_seen_ms === null ? 'not yet' : format.ago(member.last_seen_ms);
  const lastSeen = member.unreachable_since
    ? `${seen}, unreachable since ${format.clock(member.unreachable_since)}` : seen;
  return el('dl', {},
    ...fact('Address', member.address),
    ...fact('State', ...stateOf(member), ` for ${format.age(member.age_ms)}`),
    ...fact('Last seen', lastSeen),
    ...fact('Round trip', member.round_trip_ms === null ? 'not measured' : format.roundTrip(member.round_trip_ms)),
    ...fact('Datagrams', pathState(member.paths.datagram)),
    ...fact('Streams', pathState(member.paths.stream)),
    ...fact('Incarnation', member.incarnation));
}

/** Describes whether datagrams or streams reach a member, and since when. */
function pathState(path) {
  if (path === null) return 'no data yet';
  const text = `${path.state}, ${format.ago(path.age_ms)}`;
  return el('span', { 'data-path': path.state }, path.why ? `${text}: ${printable(path.why)}` : text);
}

function metadataSection(member) {
  const pairs = Object.entries(member.metadata);
  const title = el('h3', {}, 'Metadata');
  if (pairs.length === 0) return el('section', {}, title, el('p', { class: 'muted' }, 'No metadata.'));
  const rows = pairs.flatMap(([key, value]) => [
    el('dt', {}, el('bdi', {}, printable(key))), el('dd', {}, el('bdi', {}, printable(value)))]);
  return el('section', {}, title, el('dl', {}, ...rows));
}

function servicesSection(instances) {
  const more = instances.length > MAX_INSTANCES
    ? [el('p', { class: 'muted' }, `The first ${MAX_INSTANCES} of ${instances.length} instances. The command swim info NAME shows all.`)] : [];
  const rows = instances.slice(0, MAX_INSTANCES).map(rowOfMember);
  return el('section', {}, el('h3', {}, 'Services'), el('ul', { class: 'instances' }, ...rows), ...more);
}

/**
 * Returns the first keys of a member, without those in which its agent publishes services. A
 * program that embeds the page may have no keys at all, and another user of the host gets none.
 */
async function loadKeys(name) {
  try {
    return await getJson(`/v1/kv?member=${encodeURIComponent(name)}&reserved=false&limit=${MAX_KEYS}`);
  } catch (error) {
    if (error instanceof ErrorResponse && error.status === 404) return { entries: [], total: 0 };
    if (error instanceof ErrorResponse && error.status === 403) return { refusal: error.message };
    throw error;
  }
}

function refusedKeysSection(why) {
  return el('section', {}, el('h3', {}, 'Keys and values'), el('p', { class: 'muted' }, printable(`Left out: ${why}.`)));
}

function keysSection({ entries, total }) {
  const rows = entries.flatMap(({ key, value, value_base64: base64 }) => {
    const text = value ?? `base64:${base64}`;
    const shown = text.length > MAX_VALUE ? `${text.slice(0, MAX_VALUE)}\u2026` : text;
    return [el('dt', {}, el('bdi', {}, printable(key))), el('dd', {}, el('bdi', {}, printable(shown)))];
  });
  const more = total > entries.length
    ? [el('p', { class: 'muted' }, `The first ${entries.length} of ${total} keys. The command swim kv list shows all.`)] : [];
  return el('section', {}, el('h3', {}, 'Keys and values'), el('dl', {}, ...rows), ...more);
}

function historySection(history, isOwn) {
  const title = el('h3', {}, 'History');
  if (history.length === 0) {
    return el('section', {}, title, el('p', { class: 'muted' }, 'No events since the agent started, or they are no longer stored.'));
  }
  return el('section', {}, title, el('ol', { class: 'history' }, ...history.map((event) => historyEntry(event, isOwn))));
}

function historyEntry(event, isOwn) {
  const newAddress = event.old_address ? [`, from ${event.old_address} to ${event.address}`] : [];
  let text;
  if (event.probe) text = ['a probe by this agent failed', probeDetails(event.probe)];
  else if (event.type === 'service') text = describeServiceEvent(event);
  else text = [event.type, ...newAddress, reasonElement(event, isOwn)];
  return el('li', { 'data-mark': eventMark(event) }, timeElement(event.time), el('div', {}, ...text));
}

/** Describes the pings of a failed probe, and what the relays answered. */
function probeDetails({ pings_ms: pings, relays, stream, silence }) {
  const first = pings.length > 0 ? `, the first ${pings[0]} ms before` : '';
  const parts = [`${format.count(pings.length, 'ping')} by datagram${first}`];
  for (const { name, said } of relays) {
    const result = { nack: 'got no answer either', nothing: 'sent nothing' }[said] ?? said;
    parts.push(`relay ${printable(name)} ${printable(result)}`);
  }
  if (stream) parts.push(`stream: ${stream.state}${stream.why ? ` (${printable(stream.why)})` : ''}`);
  if (silence) parts.push('nothing was received meanwhile');
  return el('span', { class: 'reason' }, parts.join('; '));
}
