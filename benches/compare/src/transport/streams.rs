//! An exchange on a new stream, as nodes use it for the member list.

use std::time::Duration;

use swim_transport::Transport;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::workload::{Outcome, Workload, repeat};

const QUESTION: [u8; 128] = [0; 128];

/// Opens a stream to the second transport, sends a short question, and reads the answer to its end.
pub(super) struct Exchange<T> {
    pair: [T; 2],
    answer: Vec<u8>,
}

impl<T: Transport> Exchange<T> {
    pub(super) fn new(pair: [T; 2], answer_len: usize) -> Self {
        Self { pair, answer: vec![0; answer_len] }
    }
}

impl<T: Transport> Workload for Exchange<T> {
    /// A closed TCP connection blocks its port for up to a minute, and a host may have only 16,384.
    const PACE: Duration = Duration::from_millis(2);

    async fn run(&mut self, times: u64) -> Outcome<Duration> {
        let Self { pair: [client, server], answer } = self;
        let (mut question, mut received) = (Vec::new(), Vec::with_capacity(answer.len() + 1));
        let exchange = async || {
            question.clear();
            received.clear();
            let ask = async {
                let mut stream = client.connect(server.local_addr()).await?;
                write_and_shut_down(&mut stream, &QUESTION).await?;
                stream.read_to_end(&mut received).await
            };
            let serve = async {
                let (mut stream, _) = server.accept().await?;
                stream.read_to_end(&mut question).await?;
                write_and_shut_down(&mut stream, answer).await
            };
            let (len, ()) = tokio::try_join!(ask, serve)?;
            if len != answer.len() {
                return Err(
                    format!("an answer of {} bytes arrived with {len}", answer.len()).into()
                );
            }
            Ok(())
        };
        repeat(times, exchange).await
    }
}

async fn write_and_shut_down(
    stream: &mut (impl AsyncWrite + Unpin),
    bytes: &[u8],
) -> std::io::Result<()> {
    stream.write_all(bytes).await?;
    stream.shutdown().await
}
