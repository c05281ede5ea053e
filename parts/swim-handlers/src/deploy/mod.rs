//! Rolling deploys: the handlers with `drain`, and the orders of `swim deploy`.

pub(crate) mod orders;
pub(crate) mod step;

use std::collections::BTreeMap;

use swim_catalog::Catalog;
use swim_catalog::internal::deploy::{Drain, Draining};
use tokio::sync::watch;

use crate::List;

/// Waits for the catalog. Returns `None` if the agent stops before it starts.
async fn started(catalog: &watch::Receiver<Option<Catalog>>) -> Option<Catalog> {
    catalog.clone().wait_for(Option::is_some).await.ok()?.clone()
}

/// Lets the catalog publish a record for each drained service, also after each reload.
pub(crate) async fn publish_handlers(
    catalog: watch::Receiver<Option<Catalog>>,
    mut lists: watch::Receiver<List>,
) {
    lists.mark_changed();
    while lists.changed().await.is_ok()
        && let Some(catalog) = started(&catalog).await
    {
        let mut services = BTreeMap::<String, Draining>::new();
        for handler in &lists.borrow_and_update().handlers {
            let Some((drain, query)) = handler.drain.as_ref().zip(handler.only_query()) else {
                continue;
            };
            let draining = services.entry(drain.service.clone()).or_default();
            draining.queries.insert(query.to_owned());
            draining.added_wait = Drain::ANNOUNCE_TIME + 2 * drain.dns_ttl + Drain::LAST_CHECK_TIME;
        }
        catalog.set_draining(services).await;
    }
}
