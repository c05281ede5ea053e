// The member list. Events only select the members to request again. All data comes from responses.

import { getJson } from './api.js';

export const STATES = ['alive', 'suspect', 'dead', 'left'];

/** Up to this number of members, each request loads all of them. */
const SMALL_CLUSTER = 300;
/** Maximum number of names in one request. */
const MAX_NAMES = 50;
/** Maximum number of characters for the names in one request. */
const MAX_NAMES_LENGTH = 12_000;
/** Milliseconds between an event and the request. Related events share the request. */
const REQUEST_DELAY = 150;
/** Milliseconds between two requests for all members of a small cluster. */
const SMALL_RELOAD_INTERVAL = 3_000;
/** The same for a larger cluster. */
const LARGE_RELOAD_INTERVAL = 60_000;
/** The same for a larger cluster while many members change. */
const LARGE_RELOAD_PAUSE = 5_000;

export class Store {
  /** Calls `onChange()` after each response. `visibleNames()` returns the names on the screen. */
  constructor({ onChange, visibleNames }) {
    this.members = new Map();
    this.onChange = onChange;
    this.visibleNames = visibleNames;
    this.namesToLoad = new Set();
    this.loadAll = true;
    this.loadedAllAt = -Infinity;
    this.timer = null;
    this.loading = false;
  }

  /** Returns the number of members in each state. */
  counts() {
    const counts = Object.fromEntries(STATES.map((state) => [state, 0]));
    for (const member of this.members.values()) counts[member.state] += 1;
    return counts;
  }

  /** Requests a member again after an event. */
  reloadMember(name) {
    this.namesToLoad.add(name);
    this.schedule();
  }

  /** Requests all members as soon as possible. */
  reload() {
    this.loadAll = true;
    this.loadedAllAt = -Infinity;
    this.schedule();
  }

  schedule() {
    if (this.timer === null && !this.loading) this.timer = setTimeout(() => this.run(), REQUEST_DELAY);
  }

  /** Refreshes values that change without an event, such as the time of the last contact. */
  refresh() {
    const elapsed = performance.now() - this.loadedAllAt;
    const small = this.members.size <= SMALL_CLUSTER;
    if (elapsed >= (small ? SMALL_RELOAD_INTERVAL : LARGE_RELOAD_INTERVAL)) this.loadAll = true;
    else if (small) return;
    else for (const name of this.visibleNames()) this.namesToLoad.add(name);
    this.schedule();
  }

  async run() {
    this.timer = null;
    this.loading = true;
    try {
      await this.load();
      this.onChange();
    } catch {
      // The next refresh tries again. The event stream reports the lost connection.
    }
    this.loading = false;
    if (this.namesToLoad.size > 0) this.schedule();
  }

  async load() {
    const large = this.members.size > SMALL_CLUSTER;
    const changed = this.namesToLoad.size;
    if (changed > MAX_NAMES || (!large && changed > 0)) this.loadAll = true;
    const pauseIsOver = performance.now() - this.loadedAllAt >= (large ? LARGE_RELOAD_PAUSE : 0);
    if (this.loadAll && pauseIsOver) {
      this.namesToLoad.clear();
      const { members } = await getJson('/v1/members');
      this.loadAll = false;
      this.loadedAllAt = performance.now();
      this.members = new Map(members.map((member) => [member.name, prepare(member)]));
    } else if (changed > 0) {
      await this.loadSome();
    }
  }

  async loadSome() {
    const names = [];
    let length = 0;
    for (const name of this.namesToLoad) {
      const pattern = encodeURIComponent(escapePattern(name));
      if (names.length > 0 && length + pattern.length > MAX_NAMES_LENGTH) break;
      this.namesToLoad.delete(name);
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

/** Adds to a member: the time of the response, the metadata as texts, the text for the filter. */
function prepare(member) {
  member.receivedAt = performance.now();
  const pairs = Object.entries(member.metadata).map(([key, value]) => `${key}=${value}`);
  member.pairs = pairs;
  member.filterText = [member.name, member.address, member.standby ? 'standby' : '', ...pairs]
    .join('\n').toLowerCase();
  return member;
}

/** Returns a regular expression that matches only this name. */
export const escapePattern = (name) => name.replace(/[\\^$.*+?()[\]{}|\-&~#\s]/g, (char) => (
  /\s/.test(char) ? `\\x{${char.codePointAt(0).toString(16)}}` : `\\${char}`));
