// The panel of services: the healthy instances of each, and the instances that are not healthy.

import { getJson } from './api.js';
import { byId, el, patch, printable, setText } from './dom.js';

/** Maximum number of services that are shown, and of instances. */
const LIMIT = 100;

function serviceChip({ name, instances, healthy }) {
  let state = 'suspect';
  if (healthy === instances) state = 'alive';
  if (healthy === 0) state = 'dead';
  return el('li', { class: 'chip', 'data-state': state }, `${printable(name)}: ${healthy} of ${instances} healthy`);
}

function troubleLine({ id, member, address, status, checks = [] }) {
  const failed = checks.find((check) => check.status === 'critical');
  const why = failed ? ` (${failed.kind}: ${failed.output})` : '';
  return el('li', {}, el('bdi', {}, printable(id)), ' on ', el('bdi', {}, printable(member)),
    ` at ${address}: ${status}`, el('span', { class: 'muted' }, printable(why)));
}

/** Shows the services. Without any, the panel is hidden. `summary` is from `/v1/info`. */
export async function showServices(summary) {
  byId('services').hidden = !summary?.services;
  if (!summary?.services) return;
  const { services, instances, stale } = await getJson(`/v1/services?healthy=false&limit=${LIMIT}`);
  const share = (service) => service.healthy / service.instances;
  const worstFirst = services.toSorted((a, b) => share(a) - share(b));
  const more = services.length > LIMIT ? `, the ${LIMIT} least healthy services shown` : '';
  const old = stale ? '; old, because this agent is isolated' : '';
  setText(byId('service-count'), `${summary.failing} of ${summary.instances} instances failing${more}${old}`);
  patch(byId('service-list'), worstFirst.slice(0, LIMIT).map(serviceChip));
  patch(byId('service-trouble'), instances.map(troubleLine));
}
