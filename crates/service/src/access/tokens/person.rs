//! Derives the user, role and team from a token's claims.

use std::sync::Once;

use common::caller::{Identity, Owner, Principal, Role};
use common::config::TokensConfig;
use serde_json::Value;

use super::Claims;
use super::error::{TokenError, excerpt};

/// The prefix of an owner name that denotes a team.
const TEAM: &str = "team:";
/// An OpenID Connect claim that some issuers let users set themselves.
const EMAIL: &str = "email";

/// The configured claims that hold the user, team and role.
pub struct PersonClaims {
    person: String,
    team: Option<String>,
    role: Option<String>,
    role_names: Vec<(String, Role)>,
    unverified_email_warning: Once,
}

impl PersonClaims {
    pub fn new(config: &TokensConfig) -> Self {
        Self {
            person: config.person_claim.clone(),
            team: config.team_claim.clone(),
            role: config.role_claim.clone(),
            role_names: config.role_names.clone(),
            unverified_email_warning: Once::new(),
        }
    }

    /// Derives the caller's identity from verified claims.
    pub fn identity(&self, claims: &Claims) -> Result<Identity, TokenError> {
        self.check_email(claims)?;
        let role = self.role(claims)?;
        let (person, own) = self.person(claims, role)?;
        let owner = match role {
            Role::Admin => Owner::default(),
            Role::User | Role::Viewer => self.team(claims)?.unwrap_or(own),
        };
        Ok(Identity {
            principal: Principal::of_record(person),
            owner,
            role,
        })
    }

    /// Rejects an email address that is marked as unverified, since it would let a user impersonate anyone.
    fn check_email(&self, claims: &Claims) -> Result<(), TokenError> {
        let mut used = [Some(&self.person), self.team.as_ref(), self.role.as_ref()].into_iter();
        let is_used = used.any(|claim| claim.is_some_and(|claim| claim == EMAIL));
        let verified = claims.get("email_verified");
        let is_refuted = verified.is_some_and(|it| *it == Value::Bool(false) || it == "false");
        let is_confirmed = verified.is_some_and(|it| *it == Value::Bool(true) || it == "true");
        if is_used && !is_refuted && !is_confirmed && claims.contains_key(EMAIL) {
            self.unverified_email_warning.call_once(|| {
                tracing::warn!(
                    "access depends on the `email` claim, but a token has no `email_verified`: if users can choose \
                     their address at this issuer, they can impersonate others; prefer a claim such as `sub` or `oid`"
                );
            });
        }
        if !is_used || !is_refuted {
            return Ok(());
        }
        let address = claims.get(EMAIL).and_then(Value::as_str);
        Err(TokenError::Unverified {
            address: address.map(excerpt).unwrap_or_default(),
        })
    }

    /// Returns the user's name and the personal owner with that name.
    fn person<'a>(&self, claims: &'a Claims, role: Role) -> Result<(&'a str, Owner), TokenError> {
        let name = find(claims, &self.person).and_then(Value::as_str);
        let name = name.filter(|name| !name.is_empty());
        let name = name.ok_or_else(|| TokenError::NoPerson {
            claim: self.person.clone(),
        })?;
        // The name `admin` gives an administrator nothing that the role does not.
        let may_own = |own: &Owner| !own.is_admin() || role == Role::Admin;
        let own = owner(name).filter(|own| may_own(own) && !name.starts_with(TEAM));
        let own = own.ok_or_else(|| TokenError::Person {
            name: excerpt(name),
        })?;
        Ok((name, own))
    }

    fn team(&self, claims: &Claims) -> Result<Option<Owner>, TokenError> {
        let Some(claim) = &self.team else {
            return Ok(None);
        };
        let names: Vec<Option<String>> = match find(claims, claim) {
            None | Some(Value::Null) => Vec::new(),
            Some(Value::Array(teams)) => teams.iter().map(team_name).collect(),
            // In `{"acme": {"id": "1"}}` the key is a team. In `{"id": "1"}` it is not: all tenants would share it.
            Some(Value::Object(teams)) => teams
                .iter()
                .map(|(name, details)| details.is_object().then(|| name.clone()))
                .collect(),
            Some(team) => vec![team_name(team)],
        };
        let name = match &names[..] {
            [] => return Ok(None),
            [name] => name.as_ref().filter(|name| !name.trim().is_empty()),
            names if names.contains(&None) => None,
            names => {
                return Err(TokenError::Teams {
                    claim: claim.clone(),
                    count: names.len(),
                });
            }
        };
        let team = name.and_then(|name| owner(&format!("{TEAM}{name}")));
        team.map(Some).ok_or_else(|| TokenError::Team {
            claim: claim.clone(),
        })
    }

    fn role(&self, claims: &Claims) -> Result<Role, TokenError> {
        let Some(claim) = &self.role else {
            return Ok(Role::User);
        };
        let value = find(claims, claim);
        let mut given = value.map(texts).unwrap_or_default();
        match value {
            // Space-separated, like OAuth scopes.
            Some(Value::String(text)) => given.extend(text.split_whitespace()),
            Some(Value::Object(roles)) => {
                let granted = roles.iter().filter(|(_, grant)| is_granted(grant));
                given.extend(granted.map(|(name, _)| name.as_str()));
            }
            _ => {}
        }
        let meant = self
            .role_names
            .iter()
            .filter(|(name, _)| given.contains(&&name[..]));
        let highest = meant.map(|&(_, role)| role).max();
        highest.ok_or_else(|| TokenError::NoRole {
            claim: claim.clone(),
        })
    }
}

fn team_name(value: &Value) -> Option<String> {
    match value {
        Value::String(name) => Some(name.clone()),
        Value::Number(id) if !id.is_f64() => Some(id.to_string()),
        _ => None,
    }
}

/// Whether the value under a role's name grants the role. Zitadel lists the granting organizations there.
fn is_granted(grant: &Value) -> bool {
    match grant {
        Value::Bool(is_granted) => *is_granted,
        Value::Object(organizations) => !organizations.is_empty(),
        _ => false,
    }
}

fn owner(name: &str) -> Option<Owner> {
    // Whoever chose such a name at the issuer would get the chats of a person in Open WebUI.
    name.parse().ok().filter(|owner: &Owner| !owner.is_person())
}

/// Looks up a claim by name or by dotted path. Names may themselves contain dots, as URLs do.
pub fn find<'a>(claims: &'a Claims, path: &str) -> Option<&'a Value> {
    claims.get(path).or_else(|| {
        path.match_indices('.').find_map(|(dot, _)| {
            let inner = claims.get(&path[..dot])?.as_object()?;
            find(inner, &path[dot + 1..])
        })
    })
}

/// Returns a string claim, or the strings in an array claim.
pub fn texts(value: &Value) -> Vec<&str> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(values) => values.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}
