//! The array that holds the slaves, implemented as a persistent tree with a small branching factor.
//!
//! The digits of a slot number in base 8 are its path from the root. In a tree of height 2, slot 83 (octal 123) is
//! entry 3 of child 2 of the root's child 1. A clone shares all nodes, and a change copies only those on one path.

use std::sync::Arc;

use super::Slave;

/// Bits of a slot number per tree level. A smaller branching factor means more levels, and a larger one more copying.
const BITS: u32 = 3;
/// Entries of a node.
const WIDTH: usize = 1 << BITS;

/// A node of the array. A leaf's height is 0.
#[derive(Clone)]
enum Node {
    Inner([Option<Arc<Node>>; WIDTH]),
    Leaf([Option<Arc<Slave>>; WIDTH]),
}

impl Node {
    fn empty(height: u32) -> Node {
        if height == 0 { Node::Leaf(Default::default()) } else { Node::Inner(Default::default()) }
    }
}

/// Returns the index of the child that leads to the slot, in a node of this height.
fn branch(number: usize, height: u32) -> usize {
    (number >> (BITS * height)) % WIDTH
}

/// Slaves by slot number: a persistent array.
#[derive(Clone, Default)]
pub(super) struct SlotArray {
    root: Option<Arc<Node>>,
    height: u32,
}

impl SlotArray {
    pub(super) fn get(&self, number: usize) -> Option<&Arc<Slave>> {
        let mut node = self.root.as_ref()?;
        let mut height = self.height;
        loop {
            match &**node {
                Node::Leaf(slaves) => return slaves[branch(number, 0)].as_ref(),
                Node::Inner(nodes) => node = nodes[branch(number, height)].as_ref()?,
            }
            height -= 1;
        }
    }

    /// Returns a mutable reference to a slot, first copying any nodes on its path that are shared with a frozen view.
    pub(super) fn get_mut(&mut self, number: usize) -> &mut Option<Arc<Slave>> {
        // Add levels above the root until the tree is large enough for this number.
        while number >> (BITS * (self.height + 1)) > 0 {
            let below = self.root.take();
            let mut nodes: [Option<Arc<Node>>; WIDTH] = Default::default();
            nodes[0] = below;
            self.root = Some(Arc::new(Node::Inner(nodes)));
            self.height += 1;
        }

        let mut height = self.height;
        let mut node = Arc::make_mut(self.root.get_or_insert_with(|| Arc::new(Node::empty(height))));
        loop {
            match node {
                Node::Leaf(slaves) => return &mut slaves[branch(number, 0)],
                Node::Inner(nodes) => {
                    let below = &mut nodes[branch(number, height)];
                    height -= 1;
                    node = Arc::make_mut(below.get_or_insert_with(|| Arc::new(Node::empty(height))));
                }
            }
        }
    }
}
