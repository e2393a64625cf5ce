//! The stored layout of the commands about OpenID Connect.
//!
//! A released variant can never change, so a command that gained a field has a further variant here. `conversions!`
//! maps in both directions between these variants and the commands that the rules use. Those under `same` are alike in
//! both.

use serde::{Deserialize, Serialize};

use crate::domain::account::oidc::sign_in::SignIn;
use crate::domain::account::oidc::{GroupLink, Identity, OidcCommand, TrustRule};
use crate::domain::name::Name;

/// The stored form of [`OidcCommand`]. New variants go at the end.
#[derive(Serialize, Deserialize)]
pub(in crate::domain) enum StoredOidcCommand {
    SetTrust { user: Name, rules: Vec<TrustRule> },
    SetLinks { group: Name, links: Vec<GroupLink> },
    SignIn(Box<SignIn>),
    SetMarkedTrust { user: Name, rules: Vec<TrustRule>, intended: Vec<TrustRule> },
    Attach { user: Name, identity: Box<Identity> },
    MovePeople { from: Name, provider: Name, issuer: Name },
}

conversions! {
    StoredOidcCommand <=> OidcCommand;
    same:
        SetLinks { group, links },
        SignIn(inner),
        Attach { user, identity },
        MovePeople { from, provider, issuer };

    [StoredOidcCommand::SetTrust { user, rules }]
        <=> [OidcCommand::SetTrust { user, rules, intended: None }];
    [StoredOidcCommand::SetMarkedTrust { user, rules, intended }]
        <=> [OidcCommand::SetTrust { user, rules, intended: Some(intended) }];
}
