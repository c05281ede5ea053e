//! Carries out the orders of `swim deploy`. No handler gets their query under its own name.

use std::sync::Arc;

use swim_catalog::internal::deploy::{
    Change, DeployAction, DeployAnswer, DeployOrder, Target, is_deploy_query,
};
use swim_cluster::ReceivedQuery;
use swim_cluster::swim_transport::internal::boxed;
use tracing::{debug, info};

use crate::command::Surroundings;
use crate::runner::Runner;
use crate::trigger::{OrderedStep, Trigger};

/// Returns the ID of a runner with the step for it. Any other order is carried out by a task.
pub(crate) fn handle(
    query: ReceivedQuery,
    runners: &[Runner],
    surroundings: &Arc<Surroundings>,
) -> Option<(u64, Trigger)> {
    let order = match DeployOrder::decode(query.payload()) {
        Ok(order) if matches!(order.action, DeployAction::Step { .. }) => {
            match find_handler(&order, runners) {
                Ok((runner, name)) => {
                    let mut event = query.event().clone();
                    (event.name, event.payload) = (name.to_owned(), order.version.clone().into());
                    let step = OrderedStep { query, event, order };
                    return Some((runner, Trigger::Deploy(Box::new(step))));
                }
                Err(why) => Err(why),
            }
        }
        order => order,
    };
    let surroundings = Arc::clone(surroundings);
    tokio::spawn(boxed(async move {
        let result = async { carry_out(order?, query.origin(), &surroundings).await };
        answer(&query, result.await).await;
    }));
    None
}

/// Returns the runner and the query of the one handler that installs versions of the service.
fn find_handler<'a>(order: &DeployOrder, runners: &'a [Runner]) -> Result<(u64, &'a str), String> {
    let mut found = runners.iter().filter_map(|Runner { id, handler, .. }| {
        let drains = handler.drain.as_ref()?.service == order.service;
        Some((*id, handler.only_query().filter(|query| drains && is_deploy_query(query))?))
    });
    match (found.next(), found.next()) {
        (Some(only), None) => Ok(only),
        _ => Err("it has no handler for this deploy, or several".to_owned()),
    }
}

pub(super) fn change_of(order: &DeployOrder, origin: &str) -> Change {
    let by = format!("{}@{origin}", order.user);
    Change { run: Some(order.run), version: Some(order.version.clone()), by }
}

async fn carry_out(order: DeployOrder, origin: &str, surroundings: &Surroundings) -> DeployAnswer {
    let catalog = super::started(&surroundings.catalog).await.ok_or("the agent stops")?;
    let change = change_of(&order, origin);
    let DeployOrder { service, version, run, action, .. } = order;
    match action {
        DeployAction::Record => {
            let by = change.by.clone();
            catalog.record_version(&service, change).await?;
            info!(service, version, by, "deploy: recorded the version");
        }
        DeployAction::Stop => catalog.stop_run(&service, run).await?,
        DeployAction::Finish { skipped } => {
            catalog.set_target(&service, Target { run, version, skipped }).await?;
        }
        DeployAction::Step { .. } => unreachable!("a handler gets each step"),
    }
    Ok(())
}

pub(super) async fn answer(query: &ReceivedQuery, answer: DeployAnswer) {
    // This cannot fail: `serde_json` rejects only maps whose keys are not text.
    if let Err(error) = query.respond(serde_json::to_vec(&answer).unwrap_or_default()).await {
        debug!("deploy: the answer was not sent: {error}");
    }
}
