// Entry point of the page: creates its parts, follows the event stream and polls the agent's state.

import { ErrorResponse, TokenError, getJson, readEvents, storeToken } from './api.js';
import { Detail } from './detail.js';
import { byId, el, printable, setText } from './dom.js';
import { Events } from './events.js';
import * as format from './format.js';
import { showHeadline, showUnknownHeadline } from './headline.js';
import { Plot, newSamples } from './plot.js';
import { Services } from './services.js';
import { STATES, Store } from './store.js';
import { Table } from './table.js';

/** Number of past events to load when the page opens. */
const BACKLOG = 100;
/** Milliseconds between two attempts to reconnect. */
const RECONNECT_INTERVAL = 2_000;
/** Milliseconds between two requests for the agent's state. */
const POLL_INTERVAL = 2_000;
/**
 * Milliseconds after which a hidden page closes its event stream. Browsers allow only a few
 * connections to each agent.
 */
const HIDDEN_TIMEOUT = 10_000;
/** Shortest and longest time span of the plots in milliseconds. */
const MIN_SPAN = 60_000;
const MAX_SPAN = 600_000;

let info = null;
let samples = [];
let lastEventId = null;
/** Time at which the agent stopped responding, or null. */
let lostSince = null;

const events = new Events();
const detail = new Detail({ eventsOf: (name) => events.of(name), onToggle: showTitle });
const table = new Table({
  members: () => store.members,
  counts: () => store.counts(),
  openDetail: (name) => detail.open(name),
  ownName: () => info?.name,
});
const services = new Services({ openDetail: (name) => detail.open(name), onChange: showClusterState });
const store = new Store({
  onChange() {
    table.update();
    catchUpWithTable();
  },
  visibleNames: () => table.visibleNames(),
});

const formatRate = (value) => `${format.number(value)}/s`;
const formatByteRate = (value) => `${format.bytes(value)}/s`;
const sentAndReceived = (quantity) => [
  { name: 'sent', key: `${quantity}_sent`, mark: 'sent' },
  { name: 'received', key: `${quantity}_received`, mark: 'received' },
];
const plots = [
  new Plot({
    title: 'Members',
    lines: STATES.map((state) => ({ name: state, key: state, mark: state })),
    stacked: true,
    formatValue: (value) => value.toLocaleString('en'),
  }),
  new Plot({ title: 'Messages', lines: sentAndReceived('messages'), formatValue: formatRate }),
  new Plot({ title: 'Bytes', lines: sentAndReceived('bytes'), formatValue: formatByteRate }),
];
byId('plots').append(...plots.map((plot) => plot.element));

/** Returns the facts about the agent itself, each with a term, a value, a note and a warning. */
function agentFacts(info) {
  return [
    localHealthFact(info),
    info.ready ? ['Ready', 'yes', 'joined the cluster', false]
      : ['Ready', 'no', 'the headline says why', true],
    ['Gossip queue', info.updates_waiting.toLocaleString('en'), 'updates waiting', false],
  ];
}

/** Describes the Lifeguard score of the agent, which says nothing about other members. */
function localHealthFact({ isolated, local_health: score }) {
  const term = 'Local health';
  if (isolated) return [term, 'isolated', 'this agent receives nothing', true];
  if (score === 0) return [term, 'normal', 'of this agent only', false];
  return [term, `degraded, ${score} of 8`, 'this agent may have a network or load problem', true];
}

/** Gets the problems at once if the table has other failed members, so that the two agree. */
async function catchUpWithTable() {
  const differs = (state) => info !== null && info.members[state] !== store.counts()[state];
  // After an error, the event stream fails too and reports it.
  if (['dead', 'suspect'].some(differs)) await pollInfo().catch(() => {});
  showClusterState();
}

function showClusterState() {
  if (lostSince !== null) showUnknownHeadline('the page has no connection to the agent');
  else if (info !== null && store.members.size > 0) showHeadline(info, store.counts(), services);
}

function showTitle() {
  const parts = [];
  if (detail.name !== null) parts.push(detail.name);
  if (info !== null) parts.push(`${info.name} in ${info.cluster}`);
  document.title = printable([...parts, 'swim'].join(' · '));
}

function showInfo() {
  setText(byId('cluster'), printable(info.cluster));
  setText(byId('self'), printable(info.name));
  const uptime = format.age(info.uptime_ms).replace(' ', '\u00a0');
  setText(byId('self-facts'), `at ${info.address}, version ${info.version}, up\u00a0${uptime}`);
  byId('restricted').hidden = !info.restricted;
  showTitle();
  showClusterState();
  const box = byId('facts');
  for (const [index, [term, value, note, warns]] of agentFacts(info).entries()) {
    const fact = box.children[index] ?? box.appendChild(
      el('div', {}, el('dt', {}, term), el('dd', { class: 'value' }), el('dd', { class: 'muted' })));
    setText(fact.children[1], value);
    setText(fact.children[2], printable(note));
    fact.classList.toggle('warns', warns);
  }
}

/**
 * Shows the state of the connection as `label`, and `text` in the banner below the header. Null
 * hides the banner, unless it reports a restart.
 */
function showConnection(state, label, text) {
  byId('connection').dataset.state = state;
  setText(byId('connection-text'), label);
  const banner = byId('banner');
  if (text !== null || banner.dataset.state !== 'restarted') showBanner(state, text);
  document.body.classList.toggle('stale', state === 'lost');
}

/** Shows a text in the banner below the header. Null hides the banner. */
function showBanner(state, text) {
  const banner = byId('banner');
  banner.hidden = text === null;
  banner.dataset.state = state;
  setText(banner, text ?? '');
  // Some screen readers ignore regions that were hidden, so a second element announces the text.
  if (text !== null) setText(byId('announce'), text);
}

function onConnected() {
  lostSince = null;
  showConnection('live', 'live', null);
  store.reload();
}

/** Handles a lost or rejected connection. */
function onDisconnected(error) {
  lostSince ??= new Date();
  showClusterState();
  if (error instanceof TokenError) {
    askForToken(error);
    return;
  }
  const reason = error instanceof ErrorResponse ? printable(error.message) : 'the agent does not answer';
  showConnection('lost', 'lost', `Since ${format.clock(lostSince)}, ${reason}. The data below is outdated. Retrying.`);
}

function askForToken(error) {
  showConnection('lost', 'no token', null);
  const dialog = byId('token-dialog');
  if (dialog.open) return;
  setText(byId('token-error'), error.tokenSent ? error.message : '');
  byId('token').value = '';
  dialog.showModal();
}

byId('token-form').addEventListener('submit', () => {
  storeToken(byId('token').value.trim());
});

/** Resolves when the token dialog is closed. */
function tokenDialogClosed() {
  const dialog = byId('token-dialog');
  if (!dialog.open) return Promise.resolve();
  return new Promise((resolve) => dialog.addEventListener('close', resolve, { once: true }));
}

/** Resolves when the page is visible. */
function pageVisible() {
  if (!document.hidden) return Promise.resolve();
  return new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
}

/** Returns a controller that aborts when the page has been hidden for `HIDDEN_TIMEOUT`. */
function abortWhenHidden() {
  const controller = new AbortController();
  let timer = null;
  const restartTimer = () => {
    clearTimeout(timer);
    if (document.hidden) timer = setTimeout(() => controller.abort(), HIDDEN_TIMEOUT);
  };
  document.addEventListener('visibilitychange', restartTimer, { signal: controller.signal });
  restartTimer();
  return controller;
}

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Follows the event stream forever. Its state is the state of the connection. */
async function followEvents() {
  for (;;) {
    const startedAt = performance.now();
    // The stream begins with past events, which a screen reader should not announce.
    let live = false;
    const hidden = abortWhenHidden();
    try {
      await readEvents({
        backlog: BACKLOG,
        lastId: lastEventId,
        signal: hidden.signal,
        onOpen() {
          onConnected();
          setTimeout(() => {
            live = true;
            byId('announce').setAttribute('aria-busy', 'false');
          }, 1_000);
        },
        onEvent(id, event) {
          markRestart(id);
          events.add(event, live);
          if (event.type === 'service') services.markChanged();
          else if ('address' in event) store.reloadMember(event.name);
          if (event.name !== undefined && event.name === detail.name) detail.refresh();
        },
      });
    } catch (error) {
      if (hidden.signal.aborted) showConnection('away', 'paused', null);
      else onDisconnected(error);
    }
    hidden.abort();
    await tokenDialogClosed();
    await pageVisible();
    await sleep(Math.max(200, RECONNECT_INTERVAL - (performance.now() - startedAt)));
  }
}

/** Marks a restart in the event list. The first half of an event ID identifies the agent's run. */
function markRestart(id) {
  const run = (text) => text.slice(0, text.indexOf('-'));
  if (lastEventId !== null && run(lastEventId) !== run(id)) events.addSeparator('The agent has restarted.');
  lastEventId = id;
}

async function pollInfo() {
  const previous = info;
  info = await getJson('/v1/info');
  if (previous !== null && info.started !== previous.started) showRestart();
  showInfo();
}

/** Requests the agent's state and new samples, and shows both. */
async function poll() {
  await pollInfo();
  const series = await getJson(samples.length === 0 ? '/v1/series' : '/v1/series?last=5');
  samples.push(...newSamples(samples, series, performance.now()));
  const end = samples.at(-1)?.at;
  samples = samples.filter((sample) => end - sample.at <= MAX_SPAN);
  const span = samples.length > 0 ? end - samples[0].at : 0;
  for (const plot of plots) plot.draw(samples, Math.max(span, MIN_SPAN));
}

function showRestart() {
  showBanner('restarted', `The agent has restarted at ${format.clock(info.started)}.`);
  setTimeout(() => { if (byId('banner').dataset.state === 'restarted') showBanner('live', null); }, 30_000);
}

/** Polls the agent's state while the page is visible. */
async function pollWhileVisible() {
  for (;;) {
    if (!document.hidden && !byId('token-dialog').open) {
      try {
        await poll();
        store.refresh();
        services.refresh(info.services);
        if (detail.name !== null) await detail.refresh();
      } catch {
        // The event stream fails too and reports the error.
      }
    }
    await sleep(POLL_INTERVAL);
  }
}

setInterval(() => { if (!document.hidden) table.updateRows(); }, 1_000);
detail.followUrl();
followEvents();
pollWhileVisible();
