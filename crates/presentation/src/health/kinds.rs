//! The kinds of attention items.

use quartermaster_core::projection::status::messages::Category;

/// Every kind besides the categories of messages. Keep a kind that is no longer produced, because older nodes send it.
const KINDS: &str = "\
    account_limited agent_problem all_slaves_silent backup_failed backup_old broad_trust_rule broken_link \
    certificates_distrusted certificates_ending certificates_unusable different_cas disk_fills_up disk_nearly_full \
    dropped_for_room forecast host_name_mismatch late_usage late_usage_refused license_notice license_untrusted \
    merges_skipped missing_data name_lookup no_backup no_backup_folder no_license no_majority no_seat_free \
    node_behind node_damaged node_down node_not_working node_overloaded node_rejected node_removed old_agents \
    pool_entry_unmatched pool_runs_out provider_unavailable seat_backlog seat_queue_blocked seat_request_too_large \
    seats_paused seats_run_out seats_unmatched shared_machine short_past slave_silent source_counter_fell \
    source_failing source_last_warning source_license_expired source_license_expiring source_message \
    source_near_limit source_over_limit source_runs_out source_silent source_unlicensed source_violation \
    source_warnings stack_runs_out state_differs time_not_set token_expiring two_voters unlisted_without_quota \
    upgrade violation_ahead";

/// Returns true if this release or an earlier one has items of this kind.
pub fn is_known_kind(kind: &str) -> bool {
    KINDS.split(' ').chain(Category::ALL.map(Category::name)).any(|known| known == kind)
}
