//! Every API in one process: transcripts byte for byte, rights of every route, limits over a real socket, no secrets in
//! answers.

mod changes;
mod console;
mod estate;
pub(crate) mod fixture;
mod journal;
mod journal_filters;
mod limits;
mod lock_outs;
mod logins;
mod manual;
mod openapi;
mod pages;
mod past;
mod proposals;
mod renewals;
mod replay;
mod resent;
mod routes;
mod search;
mod secrets;
mod signed;
mod splunk;
mod transcripts;
mod trends;
mod types;
mod upgrade;
mod views;
