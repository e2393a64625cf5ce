//! Tells apart the features of the same name that several FlexNet vendor daemons serve. A program uses only one of those.
//!
//! Only a feature that is in use names its daemon. However, `lmstat` prints the status of one or more daemons, and then
//! the features of those daemons in the same order. This module calls such a part of the output a *block*.

use std::collections::BTreeMap;

use super::output::{ByDaemon, Feature};

/// The seats below one heading.
pub(super) struct Pool<'a> {
    pub(super) daemon: Option<&'a str>,
    pub(super) feature: Feature,
}

#[derive(Default)]
struct Block<'a> {
    daemons: Vec<&'a str>,
    pools: BTreeMap<&'a str, Vec<Pool<'a>>>,
    has_heading: bool,
}

/// Collects the counted pools of the output, line by line.
#[derive(Default)]
pub(super) struct Daemons<'a> {
    blocks: Vec<Block<'a>>,
    /// The feature to whose last pool the lines belong.
    current: Option<&'a str>,
}

impl<'a> Daemons<'a> {
    pub(super) fn add_daemon(&mut self, name: &'a str) {
        self.current = None;
        match self.blocks.last_mut() {
            Some(block) if !block.has_heading => block.daemons.push(name),
            _ => self.blocks.push(Block { daemons: vec![name], ..Block::default() }),
        }
    }

    /// Records a heading. `counts` has its seats, unless it has none or is a repeat.
    pub(super) fn add_heading(&mut self, name: &'a str, counts: Option<Feature>) {
        self.current = None;
        let Some(block) = self.blocks.last_mut() else { return };
        block.has_heading = true;
        if let Some(feature) = counts {
            block.pools.entry(name).or_default().push(Pool { daemon: None, feature });
            self.current = Some(name);
        }
    }

    pub(super) fn current(&mut self) -> Option<&mut Pool<'a>> {
        self.blocks.last_mut()?.pools.get_mut(self.current?)?.last_mut()
    }

    /// Adds up the pools of each feature and daemon. A feature is left out if the daemon of any of its pools is unknown.
    pub(super) fn finish(self) -> ByDaemon {
        let mut features: BTreeMap<&str, Option<BTreeMap<String, Feature>>> = BTreeMap::new();
        for Block { daemons, pools, .. } in self.blocks {
            for (name, pools) in pools {
                // The order only helps if every daemon of the block has the feature.
                let named: Vec<&str> = pools.iter().filter_map(|pool| pool.daemon).collect();
                let is_complete = pools.len() == daemons.len();
                let mut others = daemons.iter().copied().filter(|daemon| is_complete && !named.contains(daemon));

                let sums = features.entry(name).or_insert_with(|| Some(BTreeMap::new()));
                for Pool { daemon, feature } in pools {
                    match (daemon.or_else(|| others.next()), sums.as_mut()) {
                        (Some(daemon), Some(sums)) => add(sums.entry(daemon.to_owned()).or_default(), feature),
                        _ => *sums = None,
                    }
                }
            }
        }
        features.into_iter().filter_map(|(name, sums)| Some((name.to_owned(), sums?))).collect()
    }
}

fn add(sum: &mut Feature, pool: Feature) {
    sum.issued = pool.issued.map(|issued| issued.saturating_add(sum.issued.unwrap_or(0)));
    sum.used = pool.used.map(|used| used.saturating_add(sum.used.unwrap_or(0)));
    sum.holders.extend(pool.holders);
}
