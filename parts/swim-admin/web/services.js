// The panel of services with their instances, the failing ones first.

import { getChanged } from './api.js';
import { byId, el, patch, printable, setText } from './dom.js';
import * as format from './format.js';
import { addressOf, isHealthy, labelsOf, rowOfService, worstFirst } from './instances.js';
import { Pager } from './pager.js';

const SERVICES_PER_PAGE = 20;
/** Number of instances that a service shows at first, and that each click adds. */
const FIRST_INSTANCES = 5;
const MORE_INSTANCES = 100;

const collator = new Intl.Collator('en', { numeric: true });

export class Services {
  /** `openDetail(name)` shows the details of a member. */
  constructor({ openDetail }) {
    /** All services, the worst first. */
    this.all = [];
    /** The last answer of the agent. */
    this.answer = null;
    this.pager = new Pager(byId('service-pager'), SERVICES_PER_PAGE, () => this.show());
    /** The number of instances to show, for the services whose button was clicked. */
    this.limits = new Map();
    byId('service-filter').addEventListener('input', () => {
      this.pager.page = 0;
      this.show();
    });
    byId('service-list').addEventListener('click', (event) => {
      const { service, limit } = event.target.closest('button')?.dataset ?? {};
      const link = event.target.closest('a');
      if (service !== undefined) {
        this.limits.set(service, Number(limit));
        this.show();
      } else if (link !== null && !(event.ctrlKey || event.metaKey || event.shiftKey)) {
        event.preventDefault();
        openDetail(link.dataset.member);
      }
    });
  }

  /** Returns the names of the services without a healthy instance, and of those that have failed in part. */
  troubledNames() {
    const names = (isIncluded) => this.all.filter(isIncluded).map(({ name }) => name);
    return { down: names(({ healthy }) => healthy === 0), degraded: names(({ state }) => state === 'suspect') };
  }

  /** Requests the services, and shows them. `summary` is from `/v1/info`. */
  async load(summary) {
    this.answer = await getChanged('/v1/services', this.answer);
    const { instances, other_instances: others = [], on_dead_members: dead = [], stale, stale_members: staleMembers } =
      this.answer.body;
    // An isolated agent has the instance of a dead member also with its status from before.
    const deadMembers = new Set(dead.map(({ member }) => member));
    const live = [...instances, ...others].filter(({ member }) => !deadMembers.has(member));
    this.all = groupByService(worstFirst([...live, ...dead]));
    const cause = summary?.awaiting ? 'this agent awaits members after its restart' : 'this agent is isolated';
    this.stale = stale && (staleMembers ? 'the services of some members do not arrive' : cause);
    this.show();
  }

  show() {
    const terms = byId('service-filter').value.toLowerCase().split(/\s+/).filter((term) => term !== '');
    const matching = this.all.map((service) => [service, select(service.instances, terms)])
      .filter(([, instances]) => instances.length > 0);
    const shown = this.pager.select(matching);
    patch(byId('service-list'), shown.map(([service, instances]) => this.createItem(service, instances)));

    const total = this.all.reduce((sum, { instances }) => sum + instances.length, 0);
    const some = matching.length < this.all.length ? `${matching.length.toLocaleString('en')} of ` : '';
    const old = this.stale ? `; outdated, because ${this.stale}` : '';
    setText(byId('service-count'), `${some}${format.count(this.all.length, 'service')}, ${format.count(total, 'instance')}${old}`);
    byId('services').hidden = this.all.length === 0;
    byId('to-services').hidden = this.all.length === 0;
    setText(byId('to-services'), format.count(this.all.length, 'service'));
    byId('no-services').hidden = matching.length > 0;
  }

  /** Creates the item of a service, with the first of the instances that match the filter. */
  createItem({ name, state, healthy, instances: all }, instances) {
    const limit = this.limits.get(name) ?? FIRST_INSTANCES;
    const hidden = instances.length - limit;
    const button = (key, label, newLimit) => el('button', {
      type: 'button', class: 'plain', 'data-key': key, 'data-service': name, 'data-limit': newLimit,
    }, label);
    const more = hidden > MORE_INSTANCES ? `${MORE_INSTANCES} of ${hidden.toLocaleString('en')}` : hidden;
    const tally = `${healthy.toLocaleString('en')} of ${all.length.toLocaleString('en')} healthy`;
    return el('li', { class: 'service', 'data-key': name, 'data-state': state },
      el('h3', {}, el('bdi', {}, printable(name)), ' ', el('span', {}, healthy === 0 ? `down, ${tally}` : tally)),
      el('ul', {}, ...instances.slice(0, limit).map(rowOfService)),
      hidden > 0 ? button('more', `Show ${more} more`, limit + MORE_INSTANCES) : null,
      limit > FIRST_INSTANCES ? button('fewer', 'Show fewer', FIRST_INSTANCES) : null);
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
    const { service, id, member, status, reason } = instance;
    instance.filterText ??= [service, id, member, addressOf(instance), status, ...labelsOf(instance), reason]
      .join('\n').toLowerCase();
    return terms.every((term) => instance.filterText.includes(term));
  });
}
