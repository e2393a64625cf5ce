//! Views of stacks, and of the license groups that they belong to.

pub mod groups;
