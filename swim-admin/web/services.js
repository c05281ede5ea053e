// The panel of services with their instances, the failing ones first.

import { getJson } from './api.js';
import { byId, el, patch, printable, setText } from './dom.js';
import * as format from './format.js';
import { addressOf, isHealthy, rowOfService, worstFirst } from './instances.js';

const SERVICES_PER_PAGE = 20;
/** Number of instances that a service shows at first, and that each click adds. */
const FIRST_INSTANCES = 5;
const MORE_INSTANCES = 100;
/** Milliseconds that each instance adds to the pause between two requests, and the longest pause. */
const PAUSE_PER_INSTANCE = 5;
const MAX_PAUSE = 60_000;
/** The pause after a change, as a part of the usual one. */
const PAUSE_AFTER_CHANGE = 0.1;

const collator = new Intl.Collator('en', { numeric: true });

export class Services {
  /** `openDetail(name)` shows the details of a member. `onChange()` follows each response. */
  constructor({ openDetail, onChange }) {
    this.onChange = onChange;
    /** All services, the worst first. */
    this.all = [];
    /** The summary of `/v1/info` at the last request, as text. Null after an event. */
    this.loadedFor = null;
    this.loadedAt = -Infinity;
    this.loading = false;
    this.page = 0;
    /** The number of instances to show, for the services whose button was clicked. */
    this.limits = new Map();
    byId('service-filter').addEventListener('input', () => this.showPage(0));
    byId('service-previous').addEventListener('click', () => this.showPage(this.page - 1));
    byId('service-next').addEventListener('click', () => this.showPage(this.page + 1));
    byId('service-list').addEventListener('click', (event) => {
      const { service, limit } = event.target.closest('button')?.dataset ?? {};
      const link = event.target.closest('a');
      if (service !== undefined) {
        this.limits.set(service, Number(limit));
        this.showPage(this.page);
      } else if (link !== null && !(event.ctrlKey || event.metaKey || event.shiftKey)) {
        event.preventDefault();
        openDetail(link.dataset.member);
      }
    });
  }

  /** Returns the names of the services in a state: `dead` has no healthy instance. */
  names(state) {
    return this.all.filter((service) => service.state === state).map(({ name }) => name);
  }

  /** Notes that an instance has changed. */
  markChanged() {
    this.loadedFor = null;
  }

  /** Requests the services if it is time for that. `summary` is from `/v1/info`. */
  async refresh(summary) {
    const summaryText = JSON.stringify(summary);
    const pause = Math.min(MAX_PAUSE, PAUSE_PER_INSTANCE * (summary?.instances ?? 0))
      * (summaryText === this.loadedFor ? 1 : PAUSE_AFTER_CHANGE);
    if (this.loading || performance.now() - this.loadedAt < pause) return;
    this.loading = true;
    this.loadedFor = summaryText;
    try {
      const isEmpty = !summary?.services && !summary?.lost;
      const { instances = [], other_instances: others = [], lost = [], stale, stale_members: staleMembers } =
        isEmpty ? {} : await getJson('/v1/services');
      // An isolated agent has a lost service also with its status from before.
      const lostNames = new Set(lost.map(({ service }) => service));
      const live = [...instances, ...others].filter(({ service }) => !lostNames.has(service));
      this.all = groupByService(worstFirst([...live, ...lost]));
      const cause = summary?.awaiting ? 'this agent awaits members after its restart' : 'this agent is isolated';
      this.stale = stale && (staleMembers ? 'the services of some members do not arrive' : cause);
      this.showPage(this.page);
      this.onChange();
    } catch {
      // The event stream reports a lost connection.
      this.markChanged();
    }
    this.loadedAt = performance.now();
    this.loading = false;
  }

  showPage(page) {
    const terms = byId('service-filter').value.toLowerCase().split(/\s+/).filter((term) => term !== '');
    const matching = this.all.map((service) => [service, select(service.instances, terms)])
      .filter(([, instances]) => instances.length > 0);
    const lastPage = Math.max(0, Math.ceil(matching.length / SERVICES_PER_PAGE) - 1);
    this.page = Math.min(Math.max(page, 0), lastPage);
    const start = this.page * SERVICES_PER_PAGE;
    const shown = matching.slice(start, start + SERVICES_PER_PAGE);
    patch(byId('service-list'), shown.map(([service, instances]) => this.createItem(service, instances)));

    const total = this.all.reduce((sum, { instances }) => sum + instances.length, 0);
    const some = matching.length < this.all.length ? `${matching.length.toLocaleString('en')} of ` : '';
    const old = this.stale ? `; outdated, because ${this.stale}` : '';
    setText(byId('service-count'), `${some}${format.count(this.all.length, 'service')}, ${format.count(total, 'instance')}${old}`);
    byId('services').hidden = this.all.length === 0;
    byId('to-services').hidden = this.all.length === 0;
    setText(byId('to-services'), format.count(this.all.length, 'service'));
    byId('no-services').hidden = matching.length > 0;
    byId('service-pager').hidden = lastPage === 0;
    setText(byId('service-range'), `${start + 1} to ${start + shown.length} of ${matching.length.toLocaleString('en')}`);
    byId('service-previous').disabled = this.page === 0;
    byId('service-next').disabled = this.page === lastPage;
  }

  /** Creates the item of a service, with the first of the instances that match the filter. */
  createItem({ name, state, healthy, instances: all }, instances) {
    const limit = this.limits.get(name) ?? FIRST_INSTANCES;
    const hidden = instances.length - limit;
    const button = (label, newLimit) =>
      el('button', { type: 'button', class: 'plain', 'data-service': name, 'data-limit': newLimit }, label);
    const more = hidden > MORE_INSTANCES ? `${MORE_INSTANCES} of ${hidden.toLocaleString('en')}` : hidden;
    const tally = `${healthy.toLocaleString('en')} of ${all.length.toLocaleString('en')} healthy`;
    return el('li', { class: 'service', 'data-state': state },
      el('h3', {}, el('bdi', {}, printable(name)), ' ', el('span', {}, healthy === 0 ? `down, ${tally}` : tally)),
      el('ul', {}, ...instances.slice(0, limit).map(rowOfService)),
      hidden > 0 ? button(`Show ${more} more`, limit + MORE_INSTANCES) : null,
      limit > FIRST_INSTANCES ? button('Show fewer', FIRST_INSTANCES) : null);
  }
}

/** Groups sorted instances. Services that are down by a failure come first. */
function groupByService(instances) {
  const groups = new Map();
  for (const instance of instances) {
    if (!groups.has(instance.service)) groups.set(instance.service, []);
    groups.get(instance.service).push(instance);
  }
  const services = [...groups].map(([name, group]) => {
    const healthy = group.filter(isHealthy).length;
    const hasFailed = ['critical', 'warning'].includes(group[0].status);
    let state = healthy > 0 ? 'alive' : 'left';
    if (hasFailed) state = healthy > 0 ? 'suspect' : 'dead';
    return { name, state, healthy, instances: group, rank: state === 'dead' ? -1 : group[0].rank };
  });
  return services.sort((a, b) => a.rank - b.rank || collator.compare(a.name, b.name));
}

/** Returns the instances that have all terms. */
function select(instances, terms) {
  if (terms.length === 0) return instances;
  return instances.filter((instance) => {
    const { service, id, member, status, tags, reason } = instance;
    instance.filterText ??= [service, id, member, addressOf(instance), status, ...tags, reason].join('\n').toLowerCase();
    return terms.every((term) => instance.filterText.includes(term));
  });
}
