//! Imports Splunk's pools for a [mirror](crate::mirror).

use quartermaster_client::types::Pool;

use super::activity::Activity;
use super::input::Splunk;
use super::plan::plan;
use crate::Failure;
use crate::config::current::ClusterState;
use crate::mirror::Pass;

impl Splunk {
    /// Does what `pool import` does, but goes on after a refused step.
    pub(crate) async fn mirror(&self, pass: &mut Pass) -> Result<(), Failure> {
        let with_accounts = false;
        let mut current = ClusterState::read(&pass.client, with_accounts).await?;

        // The licenses have just been copied, so a stack is only missing if they have all expired or are revoked.
        let mut splunk = self.clone();
        splunk.pools.retain(|_, pool| current.stacks.contains_key(&pool.stack));

        let plan = plan(&splunk, &current, &Activity::read(&pass.client, &splunk, &current).await?)?;
        pass.problems.extend(plan.problems);
        for step in plan.steps {
            let title = step.title();
            let object = (step.kind, step.name);
            let request = step.request.if_match(current.etags.get(&object).map(String::as_str));
            if let Some(reply) = pass.write(&title, request).await? {
                current.etags.extend(reply["etag"].as_str().map(|etag| (object, etag.to_owned())));
            }
        }
        Ok(())
    }

    /// Returns true if the cluster counts warnings in a stack, all of them in Splunk's pools, while Splunk counts none.
    pub(crate) fn has_cleared_warnings(&self, stack: &str, pools: &[Pool]) -> bool {
        let warned: Vec<&Pool> = pools.iter().filter(|pool| pool.stack == stack && pool.warning_count > 0).collect();
        !warned.is_empty()
            && warned.iter().all(|pool| self.pools.contains_key(&pool.name))
            && self.indexers.values().all(|indexer| indexer.warnings == Some(0))
    }
}
