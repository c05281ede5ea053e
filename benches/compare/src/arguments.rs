//! The facts of the command line that criterion reads, but does not share.

/// Criterion's options that take the next argument as their value.
const WITH_VALUE: [&str; 20] = [
    "-b",
    "-c",
    "-s",
    "--baseline",
    "--baseline-lenient",
    "--color",
    "--colour",
    "--confidence-level",
    "--format",
    "--load-baseline",
    "--measurement-time",
    "--noise-threshold",
    "--nresamples",
    "--output-format",
    "--plotting-backend",
    "--profile-time",
    "--sample-size",
    "--save-baseline",
    "--significance-level",
    "--warm-up-time",
];

#[derive(Debug)]
pub(crate) struct Arguments {
    /// The user has chosen which benches run.
    pub(crate) has_filter: bool,
    /// Each bench runs only once, as in `cargo test`.
    pub(crate) is_test: bool,
}

impl Arguments {
    /// Reads the arguments after the name of the program.
    pub(crate) fn parse(arguments: impl IntoIterator<Item = String>) -> Self {
        let (mut has_filter, mut has_bench, mut has_test) = (false, false, false);
        let mut arguments = arguments.into_iter();
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--bench" => has_bench = true,
                "--test" => has_test = true,
                // Criterion then runs nothing.
                "--ignored" => has_filter = true,
                option if WITH_VALUE.contains(&option) => _ = arguments.next(),
                other => has_filter |= !other.starts_with('-'),
            }
        }
        Self { has_filter, is_test: has_test || !has_bench }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Arguments {
        Arguments::parse(line.split_whitespace().map(String::from))
    }

    #[test]
    fn value_of_an_option_is_no_filter() {
        for line in ["--bench", "--save-baseline old --bench", "--baseline=old --quick", "-s old"] {
            assert!(!parse(line).has_filter, "{line}");
        }
        for line in ["prost --bench", "--quick prost", "--exact kv/get", "-s old prost"] {
            assert!(parse(line).has_filter, "{line}");
        }
    }

    #[test]
    fn only_cargo_bench_measures() {
        assert!(!parse("--quick --bench").is_test);
        assert!(parse("").is_test && parse("--test --bench").is_test);
    }
}
