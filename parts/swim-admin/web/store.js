// The member list. Events only select the members to request again. All data comes from responses.

import { getJson } from './api.js';
import { plain } from './search.js';

export const STATES = ['alive', 'suspect', 'dead', 'left'];

/** Further words by which the filter finds a state. */
const STATE_WORDS = { alive: ['healthy', 'up'], suspect: ['suspected', 'unhealthy'], dead: ['down', 'failed', 'unhealthy'] };

/** Up to this number of members, each request loads all of them. */
const SMALL_CLUSTER = 300;
/** Maximum number of names in one request. */
const MAX_NAMES = 50;
/** Maximum number of characters for the names in one request. */
const MAX_NAMES_LENGTH = 12_000;
/** Milliseconds between two requests for all members of a larger cluster. */
const LARGE_RELOAD_INTERVAL = 60_000;
/** The same while many members change. */
const LARGE_RELOAD_PAUSE = 3_000;

export class Store {
  /** `visibleNames()` returns the names on the screen. */
  constructor({ visibleNames }) {
    this.members = new Map();
    this.visibleNames = visibleNames;
    this.changedNames = new Set();
    this.haveAllChanged = true;
    this.loadedAllAt = -Infinity;
  }

  /** Returns the number of members in each state. */
  counts() {
    const counts = Object.fromEntries(STATES.map((state) => [state, 0]));
    for (const member of this.members.values()) counts[member.state] += 1;
    return counts;
  }

  /** Notes that a member has had an event. */
  markChanged(name) {
    this.changedNames.add(name);
  }

  /** Notes that events may have been missed. */
  markAllChanged() {
    this.haveAllChanged = true;
  }

  /**
   * Requests all members, or in a large cluster the changed and the visible ones. Returns false if
   * changed members have to wait for a later call.
   */
  async load() {
    const changed = this.changedNames;
    const needsAll = this.haveAllChanged || changed.size > MAX_NAMES;
    const pause = needsAll ? LARGE_RELOAD_PAUSE : LARGE_RELOAD_INTERVAL;
    const getsAll = this.members.size <= SMALL_CLUSTER || performance.now() - this.loadedAllAt >= pause;
    // Events that arrive during the request count for the next one.
    this.changedNames = new Set();
    this.haveAllChanged = needsAll && !getsAll;
    try {
      if (getsAll) await this.loadAll();
      else await this.loadNamed(new Set([...this.visibleNames(), ...(needsAll ? [] : changed)]));
    } catch (error) {
      this.markAllChanged();
      throw error;
    }
    return getsAll || !needsAll;
  }

  async loadAll() {
    const { members } = await getJson('/v1/members');
    this.loadedAllAt = performance.now();
    this.members = new Map(members.map((member) => [member.name, prepare(member)]));
  }

  async loadNamed(waiting) {
    while (waiting.size > 0) await this.loadSome(waiting);
  }

  /** Requests as many members as fit into a URL, and removes their names from `waiting`. */
  async loadSome(waiting) {
    const names = [];
    let length = 0;
    for (const name of waiting) {
      const pattern = encodeURIComponent(escapePattern(name));
      if (names.length > 0 && length + pattern.length > MAX_NAMES_LENGTH) break;
      waiting.delete(name);
      names.push(name);
      length += pattern.length + 3;
      if (names.length === MAX_NAMES) break;
    }
    const pattern = `^(?:${names.map(escapePattern).join('|')})$`;
    const { members } = await getJson(`/v1/members?name=${encodeURIComponent(pattern)}`);
    const found = new Map(members.map((member) => [member.name, member]));
    for (const name of names) {
      const member = found.get(name);
      if (member === undefined) this.members.delete(name);
      else this.members.set(name, prepare(member));
    }
  }
}

/** Adds to a member: the time of the response, the metadata as texts, and what the filter reads. */
function prepare(member) {
  member.receivedAt = performance.now();
  const pairs = Object.entries(member.metadata).map(([key, value]) => `${key}=${value}`);
  member.pairs = pairs;
  member.filterText = plain([member.name, member.address, ...pairs].join('\n'));
  member.statuses = [
    member.state, ...STATE_WORDS[member.state] ?? [],
    member.standby && 'standby', member.unreachable_since && 'unreachable', member.paths.stream?.state,
  ].filter(Boolean);
  return member;
}

/** Returns a regular expression that matches only this name. */
export const escapePattern = (name) => name.replace(/[\\^$.*+?()[\]{}|\-&~#\s]/g, (char) => (
  /\s/.test(char) ? `\\x{${char.codePointAt(0).toString(16)}}` : `\\${char}`));
