//! Calls all targets with random bytes, with any compiler.

use proptest::prelude::*;
use swim_fuzz::TARGETS;

/// Few cases, because fuzzers try far more. `PROPTEST_CASES=2560` makes it ten times as many.
fn config() -> ProptestConfig {
    let default = ProptestConfig::default();
    ProptestConfig { cases: default.cases.div_ceil(4), failure_persistence: None, ..default }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn no_target_fails_on_arbitrary_bytes(bytes in prop::collection::vec(any::<u8>(), 0..1_500)) {
        for (_, target) in TARGETS {
            target(&bytes);
        }
    }
}
