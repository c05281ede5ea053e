// Instances of services: their order, and the row that shows one. The commands have the same rules
// in `output/instance.rs`.

import { el, printable } from './dom.js';
import { memberUrl } from './route.js';

/** For each status: its place in a list, and the state of members whose colour and shape it has. */
const STATUSES = {
  critical: { rank: 0, state: 'dead' },
  warning: { rank: 1, state: 'suspect' },
  starting: { rank: 2, state: 'suspect' },
  maintenance: { rank: 3, state: 'left' },
  passing: { rank: 5, state: 'alive' },
};
/** A maintenance is no choice of an operator if a failed deploy has left it. */
const FAILED_DEPLOY = { rank: 1, state: 'dead' };
/** The place of a passing instance whose host is avoided. */
const AVOIDED_RANK = 4;

/** The words for the roles that the agent reports. The page works out none itself. */
const SERVING_ROLES = { active: 'gets clients', dns_only: 'gets DNS clients', consul_only: 'gets Consul clients' };
const IDLE_ROLES = {
  backup: 'idle backup', other_zone: 'idle, other zone', avoided: 'idle, avoided', out_of_reach: 'idle, out of reach',
};

const AVOIDED = {
  lossy: 'its host loses many packets',
  unreachable: 'this agent does not reach its host directly',
  flapping: 'its host has failed repeatedly',
};

/** Maximum number of labels and of characters of a reason, except in the details of a member. */
const MAX_LABELS = 6;
const MAX_REASON_LENGTH = 160;
/** The key of the metadata from which the agent takes the field `priority`. */
const PRIORITY_KEY = 'swim_priority';

/** Returns the state whose colour a status has. */
export const stateOf = (status) => STATUSES[status]?.state ?? 'left';

export const isHealthy = ({ status }) => status === 'passing' || status === 'warning';

export const getsClients = ({ role }) => role in SERVING_ROLES;
export const isIdle = ({ role }) => role in IDLE_ROLES;

/** Returns the words for the role of an instance, which are empty if it has none. */
export const roleOf = ({ role }) => SERVING_ROLES[role] ?? IDLE_ROLES[role] ?? role ?? '';

/** The agent omits the default. */
export const priorityOf = ({ priority }) => priority ?? 1;

/**
 * Returns the instances of an answer with their `rank` and their best `reason`: the worst first, and
 * the idle ones last.
 */
export function worstFirst(instances) {
  const ranked = instances.map((instance) => {
    const rank = (instance.failed_deploy ? FAILED_DEPLOY : STATUSES[instance.status])?.rank ?? 0;
    return { ...instance, reason: reasonOf(instance), rank: instance.avoided ? Math.min(rank, AVOIDED_RANK) : rank };
  });
  return ranked.sort((a, b) => a.rank - b.rank || isIdle(a) - isIdle(b) || priorityOf(a) - priorityOf(b));
}

function reasonOf({ status, reason, host_maintenance: isWholeHost, avoided, stale, checks = [] }) {
  if (stale) return 'stale: the latest status does not arrive';
  if (isWholeHost) return reason ? `whole host: ${reason}` : 'whole host';
  if (avoided) return `avoided: ${AVOIDED[avoided] ?? avoided}`;
  // Only the agent that runs a check has its whole output.
  const failed = ['critical', 'warning'].includes(status) && checks.find((check) => check.status === status);
  return failed?.output ? `${failed.name ?? failed.kind}: ${failed.output}` : reason ?? '';
}

/** Returns the address at which clients reach an instance. */
export const addressOf = ({ address, host, port }) => address ?? (port ? `${host}:${port}` : host);

const text = (value, attributes = {}) => el('bdi', attributes, printable(value));

/** Returns the priority, the tags and the metadata of an instance, as short texts. */
export function labelsOf({ priority, tags, metadata = {} }) {
  const hasPriority = priority !== undefined;
  const pairs = Object.entries(metadata).filter(([key]) => !(hasPriority && key === PRIORITY_KEY));
  return [...(hasPriority ? [`priority ${priority}`] : []), ...tags, ...pairs.map(([key, value]) => `${key}=${value}`)];
}

/** Returns the row of an instance below its service. */
export function rowOfService(instance, showsRole) {
  const { member, reason } = instance;
  const labels = labelsOf(instance);
  const more = labels.length - MAX_LABELS;
  return row(instance, el('a', { href: memberUrl(member), 'data-member': member }, text(member)), {
    labels: more > 0 ? [...labels.slice(0, MAX_LABELS), `and ${more} more`] : labels,
    reason: shortenedReason(reason),
    role: showsRole ? roleOf(instance) : '',
  });
}

/** Cuts a long reason, between two words unless the last one is long. */
function shortenedReason(reason) {
  if (reason.length <= MAX_REASON_LENGTH) return reason;
  return `${reason.slice(0, MAX_REASON_LENGTH + 1).replace(/\s\S{0,30}$/, '')}…`;
}

/** Returns the row of an instance in the details of its member. The usual role is left out. */
export function rowOfMember(instance) {
  const isUsual = instance.role === 'active' && isHealthy(instance) && instance.priority === undefined;
  const role = isUsual ? '' : roleOf(instance);
  return row(instance, text(instance.service), { labels: labelsOf(instance), reason: instance.reason, role });
}

function row(instance, title, { labels, reason, role }) {
  const { service, id, member, status } = instance;
  const state = instance.failed_deploy ? FAILED_DEPLOY.state : stateOf(status);
  return el('li', { class: 'instance', 'data-key': JSON.stringify([member, id]), 'data-state': state },
    el('span', { class: 'chip', 'data-state': state }, printable(status)),
    el('span', { class: 'title' }, title, ' ', id.toLowerCase() === service ? null : text(id, { class: 'muted' }),
      ...(role === '' ? [] : [' ', el('span', { class: getsClients(instance) ? 'tag' : 'tag idle' }, printable(role))])),
    text(addressOf(instance), { class: 'address muted' }),
    el('span', { class: 'tags' }, ...labels.map((label) => text(label, { class: 'pair' }))),
    reason === '' ? null : el('span', { class: 'reason' }, text(reason.replace(/\s+/g, ' '))));
}
