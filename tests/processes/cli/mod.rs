//! The command line: its connections, inputs and output.

pub(crate) mod config;
mod config_rights;
mod connecting;
mod contexts;
mod discovery;
mod inputs;
mod labels;
mod lists;
mod offline;
mod older_nodes;
mod output;
mod output_files;
mod proxy;
mod restored_logins;
mod status_check;
mod typos;
mod wording;
