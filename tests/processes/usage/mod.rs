//! Agents, pools, budgets and statements.

mod agent;
mod budgets;
mod corrections;
mod days;
mod pools;
mod report_files;
mod scripts;
mod silent_slaves;
mod statements;
