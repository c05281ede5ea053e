//! Keys and values beside the extensions of a program.

use swim_cluster::extension::{Context, Extension, ExtensionId};
use swim_core::{MemberId, Options};
use swim_transport::Network;

use crate::support::builder;

struct Named(&'static str);

impl Extension for Named {
    fn id(&self) -> ExtensionId {
        ExtensionId::new(self.0)
    }

    fn on_frame(&mut self, _: &mut Context<'_>, _: &MemberId, _: &[u8]) {}
}

#[tokio::test(start_paused = true)]
async fn keys_do_not_count_as_an_extension() {
    let names = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let full =
        || names.iter().fold(builder(&Network::new(), 1), |it, name| it.extension(Named(name)));
    let _node = full().spawn().await.unwrap();
    full().check().unwrap();
    let error = full().extension(Named("i")).check().unwrap_err().to_string();
    assert!(error.contains("9 extensions are above the limit of 8"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn keys_work_at_the_largest_checked_metadata_limit() {
    let with_limit = |metadata_limit| {
        builder(&Network::new(), 1).options(Options { metadata_limit, ..Options::lan() })
    };
    let largest = (512..1_024).rev().find(|limit| with_limit(*limit).check().is_ok()).unwrap();
    let node = with_limit(largest).spawn().await.unwrap();
    node.kv().set("key", "value").await.unwrap();
}
