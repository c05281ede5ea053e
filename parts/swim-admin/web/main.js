// Entry point of the page: creates its parts, and the sources from which they get their data.

import { getEvents, getJson } from './api.js';
import { Deploys } from './deploys.js';
import { Detail } from './detail.js';
import { byId, el, printable, setText } from './dom.js';
import { Events, MAX_STORED } from './events.js';
import * as format from './format.js';
import { showHeadline, showUnknownHeadline } from './headline.js';
import { Plot, newSamples } from './plot.js';
import { SERVICES_URL } from './route.js';
import { Services } from './services.js';
import { Source, startPolling } from './sources.js';
import { STATES, Store } from './store.js';
import { Table } from './table.js';
import { resumeAfterReload } from './token.js';

/** Shortest and longest time span of the plots in milliseconds. */
const MIN_SPAN = 60_000;
const MAX_SPAN = 600_000;
/** Milliseconds for which the page reports a restart of the agent. */
const RESTART_NOTICE = 30_000;

let info = null;
let samples = [];
let lastEventId = null;
/** Whether the page was opened with the URL of the services, and has not shown them yet. */
let owesServices = location.hash === SERVICES_URL;

const events = new Events();
const detail = new Detail({
  eventsOf: (name) => events.of(name),
  onToggle() {
    detailSource.reset();
    showTitle();
  },
});
const table = new Table({
  members: () => store.members,
  counts: () => store.counts(),
  openDetail: (name) => detail.open(name),
  ownName: () => info?.name,
  onOtherRows: () => memberSource.hurry(),
});
const services = new Services({ openDetail: (name) => detail.open(name) });
const deploys = new Deploys();
const store = new Store({ visibleNames: () => table.visibleNames() });

const infoSource = new Source({
  name: 'summary', panes: [byId('headline'), byId('facts')], interval: 1_500, load: loadInfo,
});
const memberSource = new Source({
  name: 'members', panes: [byId('members')], interval: 2_000, load: loadMembers,
});
const serviceSource = new Source({
  name: 'services',
  panes: [byId('services')],
  interval: 2_000,
  load: () => services.load(info),
  isShown: () => info?.services?.services > 0 || info?.services?.lost > 0 || services.all.length > 0,
});
const deploySource = new Source({
  name: 'deploys',
  panes: [byId('deploys')],
  interval: 2_000,
  load: () => deploys.load(),
  isShown: () => info?.services?.deployed > 0 || deploys.all.length > 0,
});
const detailSource = new Source({
  name: 'details',
  panes: [byId('detail-body')],
  interval: 1_500,
  load: () => detail.load(),
  isShown: () => detail.name !== null,
});
new Source({ name: 'events', panes: [byId('events')], interval: 500, load: loadEvents });
new Source({ name: 'plots', panes: [byId('plots')], interval: 2_000, load: loadSamples });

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

function showClusterState() {
  if (infoSource.isOld) showUnknownHeadline('the page has no current data from the agent');
  else if (info !== null) showHeadline(info, serviceSource.isOld ? null : services);
}

/** Waits for all that is above the services, because it moves them. */
function revealServicesOnce() {
  const isLoaded = [infoSource, memberSource, serviceSource].every((source) => source.hasData || !source.isShown());
  if (!owesServices || !isLoaded) return;
  owesServices = false;
  if (location.hash === SERVICES_URL) services.reveal();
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
  const box = byId('facts');
  for (const [index, [term, value, note, warns]] of agentFacts(info).entries()) {
    const fact = box.children[index] ?? box.appendChild(
      el('div', {}, el('dt', {}, term), el('dd', { class: 'value' }), el('dd', { class: 'muted' })));
    setText(fact.children[1], value);
    setText(fact.children[2], printable(note));
    fact.classList.toggle('warns', warns);
  }
}

async function loadInfo() {
  const previous = info;
  info = await getJson('/v1/info');
  if (previous !== null && info.started !== previous.started) showRestart();
  // The panes must agree with the headline.
  const hasChanged = (field) => JSON.stringify(info[field]) !== JSON.stringify(previous?.[field]);
  if (hasChanged('members')) memberSource.hurry();
  if (hasChanged('services') || hasChanged('affected')) serviceSource.hurry();
  if (hasChanged('affected')) deploySource.hurry();
  showInfo();
}

function showRestart() {
  const text = `The agent has restarted at ${format.clock(info.started)}.`;
  setText(byId('restarted'), text);
  setText(byId('announce'), text);
  byId('restarted').hidden = false;
  setTimeout(() => { byId('restarted').hidden = true; }, RESTART_NOTICE);
}

async function loadMembers(isAfterGap) {
  if (isAfterGap) store.markAllChanged();
  const isWhole = await store.load();
  table.update();
  return isWhole;
}

async function loadEvents() {
  const { events: latest, id, complete } = await getEvents(lastEventId, MAX_STORED);
  // The first half of an ID identifies the agent's run.
  const run = (text) => text.slice(0, text.indexOf('-'));
  const hasRestarted = lastEventId !== null && run(lastEventId) !== run(id);
  if (hasRestarted) store.markAllChanged();
  // The first response has past events, which a screen reader should not announce.
  events.add(hasRestarted ? [{ type: 'restart' }, ...latest] : latest, lastEventId !== null);
  if (complete !== null) events.showCompleteness(complete);
  if (lastEventId !== null && complete?.gaps.some(({ cause }) => cause === 'dropped')) reloadSubject({ type: 'missed' });
  byId('announce').setAttribute('aria-busy', 'false');
  latest.forEach(reloadSubject);
  lastEventId = id;
}

/** Requests again what an event has changed. */
function reloadSubject(event) {
  if (event.type === 'user' || event.type === 'query') return;
  if (event.type === 'missed') store.markAllChanged();
  else if (event.type !== 'service') store.markChanged(event.name);
  (event.type === 'service' ? serviceSource : memberSource).hurry();
  infoSource.hurry();
  if ((event.member ?? event.name) === detail.name) detailSource.hurry();
}

async function loadSamples(isAfterGap) {
  const series = await getJson(isAfterGap ? '/v1/series' : '/v1/series?last=5');
  samples.push(...newSamples(samples, series, performance.now()));
  const end = samples.at(-1)?.at;
  samples = samples.filter((sample) => end - sample.at <= MAX_SPAN);
  const span = samples.length > 0 ? end - samples[0].at : 0;
  for (const plot of plots) plot.draw(samples, Math.max(span, MIN_SPAN));
}

setInterval(() => { if (!document.hidden) table.updateRows(); }, 1_000);
detail.followUrl();
resumeAfterReload();
startPolling(() => {
  showClusterState();
  revealServicesOnce();
});
