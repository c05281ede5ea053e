// The panel of services with their instances, the failing ones first.

import { getChanged } from './api.js';
import { byId, el, patch, printable, setText } from './dom.js';
import { Folds } from './folds.js';
import * as format from './format.js';
import { addressOf, isHealthy, labelsOf, priorityOf, rowOfService, worstFirst } from './instances.js';
import { Pager } from './pager.js';
import { SERVICES_URL } from './route.js';
import { Search, plain } from './search.js';

const SERVICES_PER_PAGE = 20;

const collator = new Intl.Collator('en', { numeric: true });

export class Services {
  /** `openDetail(name)` shows the details of a member. */
  constructor({ openDetail }) {
    /** All services, the worst first. */
    this.all = [];
    /** The last answer of the agent. */
    this.answer = null;
    /** Why that answer is stale, or null. */
    this.staleCause = null;
    this.pager = new Pager(byId('service-pager'), SERVICES_PER_PAGE, () => this.show());
    this.folds = new Folds(byId('service-list'), () => this.show());
    byId('service-filter').addEventListener('input', () => {
      this.pager.page = 0;
      this.show();
    });
    byId('service-list').addEventListener('click', (event) => {
      const link = event.target.closest('a');
      if (link === null || event.ctrlKey || event.metaKey || event.shiftKey) return;
      event.preventDefault();
      openDetail(link.dataset.member);
    });
  }

  /** Returns the names of the services that are down, are degraded, or have a warning. */
  troubledNames() {
    const names = (isIncluded) => this.all.filter(isIncluded).map(({ name }) => name);
    return {
      down: names(({ trouble }) => trouble === 'down'),
      degraded: names(({ trouble }) => trouble === 'degraded'),
      warning: names(({ hasWarning }) => hasWarning),
    };
  }

  /** Requests the services, and shows them. `info` is from `/v1/info`. */
  async load(info) {
    this.answer = await getChanged('/v1/services', this.answer);
    const { instances, other_instances: others = [], on_dead_members: dead = [], stale, stale_members: staleMembers } =
      this.answer.body;
    // An isolated agent has the instance of a dead member also with its status from before.
    const deadMembers = new Set(dead.map(({ member }) => member));
    const live = [...instances, ...others].filter(({ member }) => !deadMembers.has(member));
    this.all = groupByService(worstFirst([...live, ...dead]));
    this.staleCause = stale ? staleCause(info, staleMembers) : null;
    this.show();
  }

  /** Brings the panel into view. A browser does not, because the panel is hidden at first. */
  reveal() {
    this.show();
    byId('services').scrollIntoView();
    byId('services').focus({ preventScroll: true });
  }

  show() {
    const search = new Search(byId('service-filter').value);
    const matching = this.all.map((service) => [service, select(service, search)])
      .filter(([, instances]) => instances.length > 0);
    const shown = this.pager.select(search.exactFirst(matching, ([{ name }]) => name));
    patch(byId('service-list'), shown.map(([service, instances]) =>
      this.createItem(service, search.exactFirst(instances, ({ member }) => member))));

    const total = this.all.reduce((sum, { instances }) => sum + instances.length, 0);
    const some = matching.length < this.all.length ? `${matching.length.toLocaleString('en')} of ` : '';
    const old = this.staleCause === null ? '' : `; this agent marks them as stale, because ${printable(this.staleCause)}`;
    setText(byId('service-count'), `${some}${format.count(this.all.length, 'service')}, ${format.count(total, 'instance')}${old}`);
    byId('services').hidden = this.all.length === 0 && location.hash !== SERVICES_URL;
    byId('to-services').hidden = this.all.length === 0;
    setText(byId('to-services'), format.count(this.all.length, 'service'));
    byId('no-services').hidden = matching.length > 0;
    setText(byId('no-services'), this.all.length === 0 ? 'No services yet.' : 'No instance matches.');
  }

  /** Creates the item of a service, with the first of the instances that match the filter. */
  createItem({ name, state, healthy, chosenPriority, instances: all }, instances) {
    const summary = [
      healthy === 0 ? 'down' : null,
      `${healthy.toLocaleString('en')} of ${all.length.toLocaleString('en')} healthy`,
      chosenPriority === null ? null : `clients get priority ${chosenPriority}`,
    ].filter((part) => part !== null).join(', ');
    return el('li', { class: 'service', 'data-key': name, 'data-state': state },
      el('h3', {}, el('bdi', {}, printable(name)), ' ', el('span', {}, summary)),
      ...this.folds.create(name, instances, rowOfService));
  }
}

/** Says why the agent marks its services as stale, in the words of the headline. */
function staleCause(info, staleMembers) {
  if (staleMembers) return 'the services of some members do not arrive';
  if (info.outside) return 'the cluster rejects it';
  if (info.isolated) return 'it is isolated';
  // The remedy follows a semicolon. The headline has it.
  if (info.doubt) return info.doubt.split(';')[0];
  if (info.members_awaited?.count > 0) return 'it awaits members after its restart';
  return 'it may reach only a part of its cluster';
}

/** Groups sorted instances. Services that are down by a failure come first. */
function groupByService(instances) {
  const services = [...Map.groupBy(instances, ({ service }) => service)].map(([name, group]) => {
    const healthy = group.filter(isHealthy).length;
    const [hasFailure, hasWarning] = ['critical', 'warning'].map((it) => group.some(({ status }) => status === it));
    let [state, trouble] = [hasWarning ? 'suspect' : 'alive', null];
    if (healthy === 0) [state, trouble] = [hasFailure ? 'dead' : 'left', 'down'];
    else if (hasFailure) [state, trouble] = ['suspect', 'degraded'];
    const rank = state === 'dead' ? -1 : group[0].rank;
    return { name, state, trouble, hasWarning, healthy, chosenPriority: assignRoles(group), instances: group, rank };
  });
  return services.sort((a, b) => a.rank - b.rank || collator.compare(a.name, b.name));
}

/**
 * Gives a `role` to the healthy instances of a service that has several priorities, and returns the
 * priority that clients get. Returns null if there is no choice to explain.
 */
function assignRoles(instances) {
  const healthy = instances.filter(isHealthy);
  if (healthy.length === 0 || new Set(instances.map(priorityOf)).size === 1) return null;
  const best = Math.min(...new Set(healthy.map(priorityOf)));
  const { chosen, idle = [] } = Object.groupBy(healthy, (it) => (priorityOf(it) === best ? 'chosen' : 'idle'));
  for (const instance of idle) instance.role = 'idle backup';
  // Among several, each agent also chooses by zone and by network.
  if (chosen.length === 1) chosen[0].role = 'gets clients';
  return best;
}

/** Returns the instances of a service that a search finds. */
function select({ instances, trouble }, search) {
  if (search.isEmpty) return instances;
  return instances.filter((instance) => {
    const { service, id, member, status, reason, role = '' } = instance;
    instance.filterText ??= plain([service, id, member, addressOf(instance), ...labelsOf(instance), reason].join('\n'));
    const statuses = [status, ...role.split(' '), trouble ?? ''];
    if (status === 'critical') statuses.push('failing');
    if (isHealthy(instance)) statuses.push('healthy');
    return search.matches(instance.filterText, statuses);
  });
}
