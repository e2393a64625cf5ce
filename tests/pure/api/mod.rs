//! In-process tests of every API: golden transcripts, the rights of every route, limits over a real socket, and the
//! absence of secrets in responses.

mod attention;
mod changes;
mod conditions;
mod console;
mod estate;
mod fair_use;
pub(crate) mod fixture;
mod journal;
mod journal_filters;
mod limits;
mod lock_outs;
mod logins;
mod manual;
mod moves;
mod openapi;
mod pages;
mod past;
mod proposals;
mod refusals;
mod renewals;
mod replay;
mod resent;
mod routes;
mod search;
mod secrets;
mod signed;
mod sources;
mod splunk;
mod tokens;
mod top;
mod transcripts;
mod trends;
mod types;
mod upgrade;
mod vendor_files;
mod views;
