//! What a node serves to people and programs, apart from any one subject.

mod malformed_requests;
mod manual;
mod overview;
mod released;
