//! The log format of nodes and agents.

use serde::{Deserialize, Serialize};

/// Format of log lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Text if standard error is a terminal, otherwise JSON
    #[default]
    Auto,
    /// Readable text
    Text,
    /// One JSON object per line
    Json,
}
