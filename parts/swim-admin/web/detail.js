// The dialog with the details and the history of one member. It is open while the URL names a
// member.

import { ErrorResponse, getJson } from './api.js';
import { byId, el, patch, printable, setText } from './dom.js';
import { completenessText, describeServiceEvent, eventKey, eventMark, fold, reasonElement, timeElement } from './events.js';
import { Folds } from './folds.js';
import * as format from './format.js';
import { rowOfMember, worstFirst } from './instances.js';
import { enterMemberUrl, leaveMemberUrl, memberInUrl } from './route.js';
import { escapePattern } from './store.js';
import { stateOf } from './table.js';

/** Number of keys that the dialog shows, and of characters of each value. */
const MAX_KEYS = 100;
const MAX_VALUE = 200;

export class Detail {
  /**
   * `eventsOf(name)` returns the events of a member that the page has received. `onToggle()` is
   * called after the dialog has opened or closed.
   */
  constructor({ eventsOf, onToggle }) {
    this.eventsOf = eventsOf;
    this.onToggle = onToggle;
    this.name = null;
    /** The last answers about that member. */
    this.answers = null;
    this.folds = new Folds(byId('detail-body'), () => this.show());
    this.dialog = byId('detail');
    byId('detail-close').addEventListener('click', () => this.dialog.close());
    this.dialog.addEventListener('close', () => this.onClosed());
    window.addEventListener('hashchange', () => this.followUrl());
    // A click outside closes the dialog. The end of a selection outside does not.
    let beganOutside = false;
    this.dialog.addEventListener('pointerdown', (event) => { beganOutside = this.isOutside(event); });
    this.dialog.addEventListener('click', (event) => {
      if (beganOutside && this.isOutside(event)) this.dialog.close();
    });
  }

  /** The dialog is the target of a click on its backdrop, but also of one on its empty part. */
  isOutside({ target, clientX }) {
    const { left, right } = this.dialog.getBoundingClientRect();
    return target === this.dialog && (clientX < left || clientX > right);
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
    this.folds.reset();
    setText(byId('detail-name'), printable(name));
    byId('detail-body').replaceChildren(el('p', { class: 'muted' }, 'Loading.'));
    if (!this.dialog.open) this.dialog.showModal();
  }

  onClosed() {
    // The row that has opened the dialog may be gone.
    if (document.activeElement === document.body) byId('members').focus({ preventScroll: true });
    // The event is late if the URL has closed the dialog, or has opened it again since.
    if (this.name === null || this.dialog.open) return;
    this.name = null;
    this.onToggle();
    leaveMemberUrl();
  }

  /** Requests the details, and shows them. After an error, the last ones stay. */
  async load() {
    const { name } = this;
    const [details, keys] = await Promise.all([loadMember(name), loadKeys(name)]);
    if (this.name !== name) return;
    this.answers = { details, keys };
    this.show();
  }

  show() {
    const { name, answers, folds } = this;
    patch(byId('detail-body'), answers.details === null ? [notice('This agent knows no member with this name.')]
      : sections(name, answers, this.eventsOf(name), folds));
  }
}

function sections(name, { details, keys }, events, folds) {
  const { member, missing, agent, service_history: changes = [], state_age_ms: stateAge } = details;
  // The agent's history leaves out first joins and changes of metadata.
  const known = new Set(details.history.map(eventKey));
  const history = [...changes, ...details.history, ...events.filter((event) => !known.has(eventKey(event)))]
    .sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
  const instances = worstFirst(details.instances ?? []);
  const isOwn = name === agent;
  // A member that was removed from the list may still have a history.
  const parts = member === null ? [absentNotice(missing)]
    : [memberFacts(member, { isOwn, stateAge, history }), metadataSection(member)];
  if (instances.length > 0) parts.splice(1, 0, servicesSection(instances, folds));
  if (keys.refusal) parts.push(refusedKeysSection(keys.refusal));
  else if (keys.entries.length > 0) parts.push(keysSection(keys));
  return [...parts, historySection(fold(history), details.history_complete, isOwn)];
}

const section = (title, ...parts) => el('section', { 'data-key': title }, el('h3', {}, title), ...parts);

const notice = (text) => el('p', { class: 'empty' }, text);

/** Explains why a known member is not listed. `missing` is its address before a restart, if any. */
function absentNotice(missing) {
  if (!missing) return notice('This member is no longer in the member list.');
  return notice(`Not seen since this agent restarted. The last known address is ${missing}.`);
}

/** Returns a member and its history, the newest first. Returns null for an unknown name. */
async function loadMember(name) {
  // Browsers resolve these two names as relative paths.
  if (name !== '.' && name !== '..') {
    try {
      return await getJson(`/v1/members/${encodeURIComponent(name)}`);
    } catch (error) {
      if (!(error instanceof ErrorResponse) || error.status !== 404) throw error;
    }
  }
  const { members } = await getJson(`/v1/members?name=${encodeURIComponent(`^${escapePattern(name)}$`)}`);
  return members.length === 0 ? null : { member: members[0], history: [] };
}

/** Returns a term and its description for a `dl`. */
const fact = (term, ...values) =>
  [el('dt', { 'data-key': term }, el('bdi', {}, term)), el('dd', { 'data-key': term }, ...values)];
const pair = (key, value) => fact(printable(key), el('bdi', {}, printable(value)));

function memberFacts(member, { isOwn, stateAge, history }) {
  const duration = stateAge === undefined ? null : ` for ${format.age(Math.max(stateAge, 1_000))}`;
  const lastChange = history.find(({ type, state }) => state && !['updated', 'conflict'].includes(type));
  const cause = member.state !== 'alive' && lastChange?.state === member.state ? reasonElement(lastChange, isOwn) : null;
  return el('dl', {},
    ...fact('Address', member.address),
    ...fact('State', ...stateOf(member), duration, cause),
    ...(isOwn ? fact('Last seen', 'now, it is this agent') : contactFacts(member)),
    ...fact('Incarnation', member.incarnation));
}

function contactFacts(member) {
  const seen = member.last_seen_ms === null ? 'not yet' : format.ago(member.last_seen_ms);
  const lastSeen = member.unreachable_since
    ? `${seen}, unreachable since ${format.clock(member.unreachable_since)}` : seen;
  return [
    ...fact('Last seen', lastSeen),
    ...fact('Round trip', member.round_trip_ms === null ? 'not measured' : format.roundTrip(member.round_trip_ms)),
    ...fact('Datagrams', pathState(member.paths.datagram)),
    ...fact('Streams', pathState(member.paths.stream)),
  ];
}

/** Describes whether datagrams or streams reach a member, and since when. */
function pathState(path) {
  if (path === null) return 'no data yet';
  const text = `${path.state}, ${format.ago(path.age_ms)}`;
  return el('span', { 'data-path': path.state }, path.why ? `${text}: ${printable(path.why)}` : text);
}

function metadataSection(member) {
  const pairs = Object.entries(member.metadata);
  if (pairs.length === 0) return section('Metadata', el('p', { class: 'muted' }, 'No metadata.'));
  return section('Metadata', el('dl', {}, ...pairs.flatMap(([key, value]) => pair(key, value))));
}

/** Shows the worst instances, below the number of all in each status. */
function servicesSection(instances, folds) {
  const tally = [...Map.groupBy(instances, ({ status }) => status)]
    .map(([status, group]) => `${group.length.toLocaleString('en')} ${printable(status)}`).join(', ');
  return section('Services', instances.length > 1 ? el('p', { class: 'muted' }, tally) : null,
    el('div', { class: 'instances' }, ...folds.create('services', instances, rowOfMember)));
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
  return section('Keys and values', el('p', { class: 'muted' }, printable(`Hidden from you: ${why}.`)));
}

function keysSection({ entries, total }) {
  const rows = entries.flatMap(({ key, value, value_base64: base64 }) => {
    const text = value ?? `base64:${base64}`;
    const shown = text.length > MAX_VALUE ? `${text.slice(0, MAX_VALUE)}\u2026` : text;
    return pair(key, shown);
  });
  const more = total > entries.length
    ? [el('p', { class: 'muted' }, `The first ${entries.length} of ${total} keys. The command swim kv list shows all.`)] : [];
  return section('Keys and values', el('dl', {}, ...rows), ...more);
}

function historySection(history, complete, isOwn) {
  const note = complete ? el('p', { class: 'muted', 'data-key': 'complete' }, completenessText(complete)) : null;
  return section('History', note, history.length === 0 ? el('p', { class: 'muted' }, 'No events.')
    : el('ol', { class: 'history' }, ...history.map((event) => historyEntry(event, isOwn))));
}

function historyEntry(event, isOwn) {
  const newAddress = event.old_address ? [`, from ${event.old_address} to ${event.address}`] : [];
  let text;
  if (event.probe) text = ['a probe by this agent failed', probeDetails(event.probe)];
  else if (event.type === 'service') text = describeServiceEvent(event);
  else text = [event.type, ...newAddress, reasonElement(event, isOwn)];
  return el('li', { 'data-key': eventKey(event), 'data-mark': eventMark(event) },
    timeElement(event.time), el('div', {}, ...text));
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
