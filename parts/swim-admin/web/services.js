// The panel of services with their instances, the failing ones first.

import { getChanged } from './api.js';
import { byId, el, patch, printable, setText } from './dom.js';
import { FIRST_ITEMS, Folds } from './folds.js';
import * as format from './format.js';
import {
  addressOf, getsClients, isHealthy, isIdle, labelsOf, priorityOf, roleOf, rowOfService, worstFirst,
} from './instances.js';
import { Pager } from './pager.js';
import { SERVICES_URL } from './route.js';
import { Search, plain } from './search.js';

const SERVICES_PER_PAGE = 20;
/** Number of the first rows of a service that failures leave to the instances that get clients. */
const MIN_SERVING_ROWS = 2;
/** The place of a service whose deploy has failed or was missed, which is that of a warning. */
const DEPLOY_RANK = 1;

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
    // A link must lead to the worst services, which a filter or a later page would hide.
    document.addEventListener('click', (event) => {
      const link = event.target.closest(`a[href="${SERVICES_URL}"]`);
      if (link === null || event.ctrlKey || event.metaKey || event.shiftKey) return;
      byId('service-filter').value = '';
      this.pager.page = 0;
      this.show();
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
    const all = [...live, ...dead.map((instance) => ({ ...instance, isOnDeadMember: true }))];
    this.all = groupByService(worstFirst(all), info.affected);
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
    const statusesOf = ({ statuses }) => statuses;
    const shown = this.pager.select(
      search.bestFirst(matching, ([{ name }]) => name, ([, instances]) => instances.flatMap(statusesOf)));
    patch(byId('service-list'), shown.map(([service, instances]) =>
      this.createItem(service, search.bestFirst(instances, ({ member }) => member, statusesOf))));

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
  createItem({ name, state, healthy, serving, showsRoles, deployNote, instances: all }, instances) {
    const summary = [
      healthy === 0 ? 'down' : null,
      `${healthy.toLocaleString('en')} of ${all.length.toLocaleString('en')} healthy`,
      showsRoles ? `${serving.toLocaleString('en')} ${serving === 1 ? 'gets' : 'get'} clients` : null,
      deployNote,
    ].filter((part) => part !== null).join(', ');
    return el('li', { class: 'service', 'data-key': name, 'data-state': state },
      el('h3', {}, el('bdi', {}, printable(name)), ' ', el('span', {}, summary)),
      ...this.folds.create(name, instances, (instance) => rowOfService(instance, showsRoles)));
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
function groupByService(instances, affected) {
  const services = [...Map.groupBy(instances, ({ service }) => service)].map(([name, group]) => {
    const healthy = group.filter(isHealthy).length;
    const [hasFailure, hasWarning] = ['critical', 'warning'].map((it) => group.some(({ status }) => status === it));
    // A broken version may have registered no instance.
    const hasFailedDeploy = group.some((it) => it.failed_deploy) || affected?.failed_deploys.names.includes(name);
    let deployNote = null;
    if (hasFailedDeploy) deployNote = 'failed deploy';
    else if (affected?.missed_deploys.names.includes(name)) deployNote = 'missed deploy';

    let [state, trouble] = [hasWarning || deployNote !== null ? 'suspect' : 'alive', null];
    if (healthy === 0) [state, trouble] = [hasFailure || hasFailedDeploy ? 'dead' : 'left', 'down'];
    else if (hasFailure) [state, trouble] = ['suspect', 'degraded'];
    const rank = state === 'dead' ? -1 : Math.min(group[0].rank, deployNote === null ? Infinity : DEPLOY_RANK);
    // Without an instance that shows the trouble of a deploy, the filter finds it by all of them.
    const isShown = group.some(({ status }) => status === 'maintenance');
    const deployWords = deployNote === null || isShown ? [] : [...deployNote.split(' '), hasFailedDeploy && 'failing'];
    const showsRoles = needRoles(group);
    const serving = group.filter(getsClients).length;
    return {
      name, state, trouble, deployNote, deployWords, hasWarning, healthy, serving, showsRoles, rank,
      instances: showsRoles ? servingFirst(group) : group,
    };
  });
  return services.sort((a, b) => a.rank - b.rank || collator.compare(a.name, b.name));
}

/** Returns whether the statuses in view would not show which of these sorted instances get clients. */
function needRoles(instances) {
  const withRole = instances.filter(({ role }) => role !== undefined);
  if (withRole.length === 0) return false;
  const [first] = withRole;
  return instances.indexOf(first) >= FIRST_ITEMS
    || instances.some((it) => priorityOf(it) !== priorityOf(first))
    || withRole.some((it) => it.role !== first.role || !isHealthy(it) || isIdle(it));
}

/** Moves instances that get clients to the front, but not so many that they fold the failures away. */
function servingFirst(instances) {
  const troubled = instances.filter(({ status }) => status !== 'passing');
  const front = new Set(instances.filter(getsClients).slice(0, Math.max(FIRST_ITEMS - troubled.length, MIN_SERVING_ROWS)));
  return [...front, ...instances.filter((it) => !front.has(it))];
}

/** Returns the words by which the filter finds the status of an instance. */
function statusWords(instance, { trouble, deployWords, showsRoles }) {
  const { status, stale, failed_deploy: hasFailedDeploy } = instance;
  // A hidden role would make `client` find every service.
  const role = showsRoles ? roleOf(instance).toLowerCase().split(/,? /) : [];
  const words = [status, ...role, trouble, ...deployWords];
  words.push(...(isHealthy(instance) ? ['healthy', 'up'] : ['unhealthy']));
  if (status === 'critical' || hasFailedDeploy) words.push('failing', 'failed', 'failure');
  if (hasFailedDeploy) words.push('deploy');
  if (instance.isOnDeadMember) words.push('dead');
  if (showsRoles && getsClients(instance)) words.push('active');
  if (stale) words.push('stale');
  return words.filter(Boolean);
}

/** Returns the instances of a service that a search finds. */
function select(service, search) {
  if (search.isEmpty) return service.instances;
  return service.instances.filter((instance) => {
    const { id, member, reason } = instance;
    instance.filterText ??= plain([service.name, id, member, addressOf(instance), ...labelsOf(instance), reason].join('\n'));
    instance.statuses ??= statusWords(instance, service);
    return search.matches(instance.filterText, instance.statuses);
  });
}
