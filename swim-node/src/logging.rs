//! Log events have the target `swim_cluster`, by which programs filter the log of a node.

/// Like the macros of `tracing`, with the level as the first argument.
macro_rules! log {
    ($level:ident, $($event:tt)+) => {
        tracing::event!(target: "swim_cluster", tracing::Level::$level, $($event)+)
    };
}
