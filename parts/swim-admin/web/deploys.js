// The panel with the version of each service on each host, the hosts in trouble first.

import { getJson } from './api.js';
import { byId, el, patch, printable, setText } from './dom.js';
import * as format from './format.js';
import { Pager } from './pager.js';

const HOSTS_PER_PAGE = 20;

/** The states of members whose colour and shape a result has, the worst first. */
const STATES = ['dead', 'suspect', 'left', 'alive'];

const isLive = ({ member_state: state }) => state === 'alive' || state === 'suspect';

function stateOf(host) {
  if (host.result === 'failed') return 'dead';
  if (!isLive(host) || host.result === 'none') return 'left';
  return host.result === 'running' || host.missed !== null ? 'suspect' : 'alive';
}

export class Deploys {
  constructor() {
    this.all = [];
    this.isStale = false;
    this.pager = new Pager(byId('deploy-pager'), HOSTS_PER_PAGE, () => this.show());
  }

  /** Requests the records, and shows them. */
  async load() {
    const { deploys, stale } = await getJson('/v1/deploys');
    const rank = (host) => STATES.indexOf(stateOf(host));
    this.all = deploys.sort((a, b) => rank(a) - rank(b));
    this.isStale = stale;
    this.show();
  }

  show() {
    patch(byId('deploy-list'), this.pager.select(this.all).map(createRow));
    const services = new Set(this.all.map(({ service }) => service));
    setText(byId('deploy-count'), format.count(services.size, 'service') + (this.isStale ? '; the records may be old' : ''));
    byId('deploys').hidden = this.all.length === 0;
  }
}

const text = (value, attributes = {}) => el('bdi', attributes, printable(value));

function createRow(host) {
  const { service, member, version, before, result, failure, missed, by, age_ms: age } = host;
  const facts = [before && `before: ${before}`, by && `${format.ago(age)} by ${by}`];
  const notes = [failure, missed && `has missed ${missed}`, !isLive(host) && `its member is listed as ${host.member_state}`];
  const [state, note] = [stateOf(host), notes.filter(Boolean).join('; ')];
  return el('li', { class: 'deploy', 'data-key': JSON.stringify([service, member]), 'data-state': state },
    el('span', { class: 'chip', 'data-state': state }, printable(result)),
    el('span', { class: 'title' }, text(service), ' on ', text(member)),
    version === null ? el('span', { class: 'muted' }, 'version unknown') : text(version, { class: 'pair' }),
    ...facts.filter(Boolean).map((fact) => text(fact, { class: 'muted' })),
    note === '' ? null : text(note, { class: 'note' }));
}
