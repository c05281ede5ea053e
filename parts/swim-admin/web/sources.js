// Keeps the page's data current, and marks it when it is not.
//
// The invariant: all visible data is at most `MAX_AGE` old, or a banner in view says that it is not.
// So each pane gets its data through a `Source`, and only a complete answer counts as evidence. No
// pane relies on a stream: an open connection proves nothing, and a browser has only six for all
// windows of an agent.

import { ErrorResponse } from './api.js';
import { agentTime } from './clock.js';
import { byId, printable, setAttribute, setText } from './dom.js';
import * as format from './format.js';
import { TokenError, askForToken, isAskingForToken } from './token.js';

/** Milliseconds after which data is marked. `swim top` has the same limit. */
const MAX_AGE = 5_000;
/** Milliseconds between two checks of all sources. */
const CHECK_INTERVAL = 200;
/** The pause after a slow request, as a multiple of its duration, and the longest pause. */
const PAUSE_FACTOR = 4;
const MAX_PAUSE = 2_500;

/** A moment by both clocks: the monotonic one can stop during a sleep, and the other can be set. */
const moment = () => ({ monotonic: performance.now(), wall: Date.now() });
const elapsed = ({ monotonic, wall }) => Math.max(performance.now() - monotonic, Date.now() - wall);

const sources = [];
/** The last moment at which the page did not poll, because it was hidden or did not run. */
let pausedAt = null;
let checkedAt = moment();
let onCheck = () => {};

export class Source {
  /**
   * `load(isAfterGap)` requests the data of `panes`, and shows it. It returns false if a part is
   * still old. It runs about every `interval` milliseconds while `isShown()`. `name` is for people.
   */
  constructor({ name, panes, interval, load, isShown = () => true }) {
    Object.assign(this, { name, panes, interval, load, isShown, isLoading: false });
    this.reset();
    sources.push(this);
  }

  /** Notes that the panes are empty, and loads them anew. */
  reset() {
    /** The start of the request whose data is shown, or of the wait for the first data. */
    this.since = moment();
    this.hasData = false;
    this.error = null;
    this.hurry();
  }

  /** Loads the data again without the usual pause, because it has changed. */
  hurry() {
    this.isHurried = true;
  }

  get isOld() {
    return this.isShown() && (this.error !== null || elapsed(this.since) > MAX_AGE);
  }

  get isDue() {
    if (this.isLoading || !this.isShown()) return false;
    if (this.ended === undefined) return true;
    const pause = Math.max(this.isHurried ? 0 : this.interval, this.duration * PAUSE_FACTOR);
    // On a slow link, the next answer must still arrive before this one is old.
    const room = MAX_AGE - 2 * (this.duration + 2 * CHECK_INTERVAL);
    return elapsed(this.ended) >= Math.min(pause, MAX_PAUSE, room > 0 ? room : MAX_PAUSE);
  }

  async run() {
    const [before, started] = [this.since, moment()];
    this.isLoading = true;
    this.isHurried = false;
    let outcome = {};
    try {
      const isWhole = await this.load(!this.hasData || elapsed(before) > 2 * MAX_AGE) !== false;
      // An answer is as old as its request: it may have waited on its way.
      outcome = isWhole ? { since: started, hasData: true, error: null } : { error: null };
    } catch (error) {
      if (error instanceof TokenError) askForToken(error, sources.some(({ hasData }) => hasData));
      else outcome = { error };
    }
    // After a reset, the outcome is about data that is no longer shown.
    if (this.since === before) Object.assign(this, outcome);
    this.isLoading = false;
    this.ended = moment();
    this.duration = elapsed(started);
    showAge();
  }
}

/** Polls all sources from now on. `afterCheck()` follows each check of their age. */
export function startPolling(afterCheck) {
  onCheck = afterCheck;
  setInterval(check, CHECK_INTERVAL);
  // A page that returns is checked before it is drawn.
  document.addEventListener('visibilitychange', check);
  window.addEventListener('pageshow', check);
  check();
}

function check() {
  if (document.hidden || elapsed(checkedAt) > MAX_AGE) pausedAt = moment();
  checkedAt = moment();
  // The wait for the first data of a pane begins when it appears, and the token is known.
  for (const source of sources) if (!source.isShown() || isAskingForToken()) source.reset();
  showAge();
  if (document.hidden || isAskingForToken()) return;
  for (const source of sources) if (source.isDue) source.run();
}

function showAge() {
  const old = sources.filter((source) => source.isOld);
  for (const source of sources) {
    for (const pane of source.panes) pane.classList.toggle('old', old.includes(source));
  }
  const state = stateOf(old);
  const connection = byId('connection');
  const text = ['outdated', 'paused'].includes(state) ? describe(old, state) : '';
  // Some screen readers ignore regions that were hidden, so another element announces the text.
  if (state === 'outdated' && connection.dataset.state !== state) setText(byId('announce'), text);
  setAttribute(connection, 'data-state', state);
  setText(byId('connection-text'), state);
  // A dialog covers the page, so it has a banner of its own.
  for (const banner of document.querySelectorAll('.age-banner')) {
    banner.toggleAttribute('hidden', text === '');
    setAttribute(banner, 'data-state', state);
    setText(banner, text);
  }
  onCheck();
}

function stateOf(old) {
  if (isAskingForToken()) return 'no token';
  if (old.length === 0) return sources.some(({ hasData }) => hasData) ? 'live' : 'connecting';
  // After a pause, the agent gets the time to answer before it is blamed.
  const wasPaused = pausedAt !== null && elapsed(pausedAt) < MAX_PAUSE;
  return wasPaused && old.every(({ error }) => error === null) ? 'paused' : 'outdated';
}

/** Says which data is old, since when and why. */
function describe(old, state) {
  const response = old.find(({ error }) => error instanceof ErrorResponse);
  let cause = 'The agent does not answer in time';
  if (state === 'paused') cause = 'This page was paused';
  else if (response !== undefined) cause = `Error: ${printable(response.error.message)}`;
  else if (old.some(({ error }) => error !== null)) cause = 'The agent does not answer';
  const isAll = sources.every((source) => old.includes(source) || !source.isShown());
  const names = isAll ? '' : ` ${old.map(({ name }) => name).join(', ')}`;
  const ages = old.filter(({ hasData }) => hasData).map(({ since }) => elapsed(since));
  if (ages.length === 0) return `No data${isAll ? '' : ` for${names}`}. ${cause}. Retrying.`;
  const age = Math.max(...ages);
  return `Outdated${names}: as of ${format.clock(agentTime() - age)}, ${format.ago(age)}. ${cause}. Retrying.`;
}
