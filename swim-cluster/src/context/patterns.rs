//! Metadata patterns of queries. The embedding program decides how they match.

use std::fmt;
use std::sync::Arc;

use crate::error::BroadcastError;
use crate::util::panics::catch;

/// Returns whether a value matches a pattern.
pub type Pattern = Box<dyn Fn(&str) -> bool + Send>;

/// Compiles the patterns of one query.
type Compiler = Box<dyn FnMut(&str) -> Result<Pattern, String>>;

/// Compiles patterns from text, or returns the reason why one is invalid.
#[derive(Clone)]
pub(crate) enum Patterns {
    /// A pattern matches only the value that equals it.
    Exact,
    /// Patterns of the embedding program. They may be slow, and they may panic.
    Custom(Arc<dyn Fn() -> Compiler + Send + Sync>),
}

impl fmt::Debug for Patterns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Patterns")
    }
}

impl Patterns {
    pub(crate) fn custom<B: Default + 'static>(
        make: impl Fn(&mut B, &str) -> Result<Pattern, String> + Send + Sync + 'static,
    ) -> Self {
        let make = Arc::new(make);
        Self::Custom(Arc::new(move || {
            let (make, mut budget) = (Arc::clone(&make), B::default());
            Box::new(move |text| make(&mut budget, text))
        }))
    }

    fn compiler(&self) -> Compiler {
        match self {
            Self::Exact => Box::new(|text| {
                let text = text.to_owned();
                Ok(Box::new(move |value| value == text))
            }),
            Self::Custom(compiler) => compiler(),
        }
    }

    /// Compiles the patterns of a query.
    pub(crate) fn compile(
        &self,
        metadata: &[(String, String)],
    ) -> Result<CompiledPatterns, BroadcastError> {
        let mut compiled = CompiledPatterns(Vec::new());
        let mut compiler = None;
        for (key, text) in metadata {
            let made = catch(|| compiler.get_or_insert_with(|| self.compiler())(text));
            let made = made.unwrap_or_else(|| Err("it panicked while it was compiled".to_owned()));
            let pattern = made.map_err(|why| invalid(key, text, why))?;
            compiled.0.push(CompiledPattern {
                key: key.clone(),
                text: text.clone(),
                pattern: Some(pattern),
            });
        }
        Ok(compiled)
    }
}

/// The patterns of one query.
pub(crate) struct CompiledPatterns(Vec<CompiledPattern>);

struct CompiledPattern {
    key: String,
    text: String,
    /// `None` only while it is dropped.
    pattern: Option<Pattern>,
}

impl Drop for CompiledPattern {
    fn drop(&mut self) {
        let pattern = self.pattern.take();
        catch(|| drop(pattern));
    }
}

impl CompiledPatterns {
    /// Returns whether metadata matches all patterns.
    ///
    /// # Errors
    /// A pattern panics.
    pub(crate) fn match_all<'a>(
        &self,
        value: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<bool, BroadcastError> {
        for CompiledPattern { key, text, pattern } in &self.0 {
            let (Some(pattern), Some(value)) = (pattern, value(key)) else { return Ok(false) };
            match catch(|| pattern(value)) {
                Some(true) => {}
                Some(false) => return Ok(false),
                None => return Err(invalid(key, text, "it panicked".to_owned())),
            }
        }
        Ok(true)
    }
}

fn invalid(key: &str, pattern: &str, why: String) -> BroadcastError {
    BroadcastError::Pattern { key: key.to_owned(), pattern: pattern.to_owned(), why }
}
