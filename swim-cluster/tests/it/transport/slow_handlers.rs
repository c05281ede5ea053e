//! Requests to a handler that waits, as for a database. Virtual time.

use std::time::Duration;

use swim_cluster::{Node, Options, Request, RequestError};
use swim_transport::Network;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::support::{addr, alive, builder};

const MS: Duration = Duration::from_millis(1);

/// The requests of each caller.
#[derive(Clone, Copy)]
struct Load {
    count: u32,
    pause: Duration,
    timeout: Duration,
    answer_len: usize,
}

const BURST: Load =
    Load { count: 1_000, pause: Duration::ZERO, timeout: Request::TIMEOUT, answer_len: 100 };

/// Starts `n1`, whose handler has given one short answer, and the callers. A round trip takes 2 ms.
async fn start(network: &Network, callers: u8, work: Duration) -> Vec<Node> {
    let mut nodes = Vec::new();
    for number in 1..=callers + 1 {
        let options = Options { seed: Some(1), boot_epoch: 1, ..Options::lan() };
        nodes.push(builder(network, number).options(options).spawn().await.unwrap());
        network.set_delay(addr(number), MS);
    }
    alive(&nodes[0], nodes.len()).await;
    nodes[0].handle_requests("get", async move |request| {
        sleep(work).await;
        Ok(vec![1; str::from_utf8(request.payload())?.parse()?])
    });
    sleep(3_000 * MS).await;
    nodes[1].request("n1", "get", "10").await.unwrap();
    nodes
}

/// Returns the sorted times of the answers, and the errors.
async fn run(callers: &[Node], load: Load) -> (Vec<Duration>, Vec<RequestError>) {
    let mut all = JoinSet::new();
    for (caller, number) in callers.iter().flat_map(|it| (0..load.count).map(|n| (it.clone(), n))) {
        all.spawn(async move {
            sleep(load.pause * number).await;
            let (start, payload) = (Instant::now(), load.answer_len.to_string());
            let result = caller.request_with_timeout("n1", "get", payload, load.timeout).await;
            result.map(|_| start.elapsed())
        });
    }
    let results = all.join_all().await;
    let mut times = Vec::from_iter(results.iter().flatten().copied());
    times.sort();
    (times, results.into_iter().filter_map(Result::err).collect())
}

#[tokio::test(start_paused = true)]
async fn one_caller_uses_all_calls_of_a_handler() {
    let nodes = start(&Network::new(), 1, 100 * MS).await;
    let (burst, errors) = run(&nodes[1..], BURST).await;
    assert!(errors.is_empty() && burst[999] < 450 * MS, "{:?}", burst.last());
    let (steady, errors) = run(&nodes[1..], Load { count: 2_000, pause: MS / 2, ..BURST }).await;
    assert!(errors.is_empty() && steady[1_000] < 110 * MS, "{:?}", steady.get(1_000));
}

#[tokio::test(start_paused = true)]
async fn bursts_of_several_callers_wait_their_turn() {
    let nodes = start(&Network::new(), 6, 40 * MS).await;
    let load = Load { count: 300, ..BURST };
    let latecomers = async {
        sleep(20 * MS).await;
        run(&nodes[2..], load).await
    };
    let (first, others) = tokio::join!(run(&nodes[1..2], load), latecomers);
    assert_eq!((first.1, others.1), (vec![], vec![]));
}

#[tokio::test(start_paused = true)]
async fn lasting_overload_lets_no_request_time_out() {
    for timeout in [2_500 * MS, 5_500 * MS, 20_000 * MS] {
        let nodes = start(&Network::new(), 2, 1_000 * MS).await;
        let (times, errors) = run(&nodes[1..], Load { pause: 3 * MS, timeout, ..BURST }).await;
        assert!(times.len() >= 3 * 256 && !errors.is_empty(), "{timeout:?}");
        assert!(errors.iter().all(|it| *it == RequestError::Overloaded), "{timeout:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn grown_answers_delay_no_probe() {
    let network = Network::new();
    let nodes = start(&network, 2, 150 * MS).await;
    network.set_rate(addr(1), Some(8_000_000));
    let (_, errors) = run(&nodes[1..2], Load { count: 2_000, answer_len: 1_100, ..BURST }).await;
    assert_eq!(errors, []);
    for node in &nodes {
        assert_eq!(node.info().await.unwrap().stats.suspicions, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn few_long_answers_delay_no_short_one() {
    let nodes = start(&Network::new(), 1, 15 * MS).await;
    let steady = Load { count: 1_500, pause: MS / 3, answer_len: 600, ..BURST };
    let long = Load { count: 50, pause: 10 * MS, answer_len: 4_000, ..BURST };
    let ((times, errors), _) = tokio::join!(run(&nodes[1..], steady), run(&nodes[1..], long));
    assert!(errors.is_empty() && times[1_350] < 30 * MS, "{:?}", times.get(1_350));
}

/// After long answers, which go by stream, a handler gets all its calls at once. Their answers
/// may then be datagrams, which nothing paces.
#[tokio::test(start_paused = true)]
async fn shrunk_answers_on_slow_link_kill_nobody() {
    let burst = Load { answer_len: 1_000, ..BURST };
    let steady = Load { count: 1_000, pause: 10 * MS, ..burst };
    for (load, later_long_answers) in [(burst, 0), (steady, 100)] {
        let network = Network::new();
        let nodes = start(&network, 2, 150 * MS).await;
        let long = Load { count: 100, answer_len: 4_000, ..BURST };
        run(&nodes[1..2], long).await;
        network.set_rate(addr(1), Some(256_000));
        let long = Load { count: later_long_answers, pause: 100 * MS, ..long };
        let ((times, _), _) = tokio::join!(run(&nodes[1..2], load), run(&nodes[1..2], long));
        // The link is overloaded for longer than the tolerated pause.
        assert!(times.len() > 250, "{} answers", times.len());
        sleep(10_000 * MS).await;
        for node in &nodes {
            assert_eq!(node.info().await.unwrap().stats.deaths, 0, "at {}", node.name());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn burst_may_use_most_of_its_timeout() {
    let nodes = start(&Network::new(), 1, 500 * MS).await;
    let (_, errors) = run(&nodes[1..], Load { count: 1_200, timeout: 3_000 * MS, ..BURST }).await;
    assert_eq!(errors, []);
}

#[tokio::test(start_paused = true)]
async fn surplus_is_declined_while_all_calls_hang() {
    for work in [6_000 * MS, 3_600_000 * MS] {
        let nodes = start(&Network::new(), 1, MS).await;
        nodes[0].handle_requests("get", async move |_| {
            sleep(work).await;
            Ok(Vec::new())
        });
        let (_, errors) = run(&nodes[1..], Load { count: 3 * 256, ..BURST }).await;
        let declined = errors.iter().filter(|it| **it == RequestError::Overloaded);
        assert_eq!(declined.count(), 256, "{work:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn late_grown_answer_arrives_at_once() {
    let nodes = start(&Network::new(), 1, 100 * MS).await;
    nodes[0].handle_requests("get", async |_| {
        sleep(1_700 * MS).await;
        Ok(vec![1; 1_000])
    });
    let (times, errors) = run(&nodes[1..], Load { count: 200, ..BURST }).await;
    assert!(errors.is_empty() && times[199] < 2_100 * MS, "{:?}", times.last());
}

#[tokio::test(start_paused = true)]
#[ignore = "prints figures"]
async fn print_delivery_to_slow_handler() {
    let nodes = start(&Network::new(), 1, 100 * MS).await;
    let (burst, _) = run(&nodes[1..], BURST).await;
    let (steady, _) = run(&nodes[1..], Load { count: 10_000, pause: MS / 2, ..BURST }).await;
    println!("a burst takes {} ms", burst[999].as_millis());
    println!("a steady request takes {} ms", steady[5_000].as_millis());
}
