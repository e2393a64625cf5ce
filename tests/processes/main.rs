//! Tests of real processes: nodes on loopback that are killed, damaged, joined and sent hostile input. Each test ends
//! the processes that it started.

mod agent;
mod api;
mod audit;
mod backups;
mod checksums;
mod clocks;
mod config;
mod contexts;
mod curl;
mod damage;
mod days;
mod failover;
mod files;
mod form;
mod harness;
mod health;
mod hostile;
mod labels;
mod licenses;
mod locks;
mod logins;
mod membership;
mod node;
mod outages;
mod overview;
mod past;
mod recovery;
mod released;
mod seat_run;
mod seats;
mod secrets;
mod splunk;
mod vendor;
mod wire;
