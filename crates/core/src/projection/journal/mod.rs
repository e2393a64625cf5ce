//! Views of the journal's records: which objects they concern, and the past states that follow from them.

pub mod about;
pub mod subject;
pub mod trail;
