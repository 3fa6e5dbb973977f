//! Converts manifests between the contract and the log.

use nexus_contract::projects as contract;
use nexus_domain::command::projects as domain;
use nexus_node_core::names;

/// Converts a manifest for the log.
pub(super) fn into_command(given: contract::Manifest) -> domain::Manifest {
    domain::Manifest {
        id: given.id,
        name: names::composed(&given.name),
        description: given.description,
        tech_stack: given.tech_stack,
        relations: convert_all(given.relations, into_relation),
        repository_url: given.repository_url,
        local_path: given.local_path,
        endpoints: convert_all(given.endpoints, into_endpoint),
        api_spec: convert_all(given.api_spec, into_operation),
        billing: given.billing.map(into_billing),
        last_updated: given.last_updated,
        api_dependencies: given.api_dependencies,
        gateway_compatibility: given.gateway_compatibility,
        api_versions: given.api_versions,
        feature_tier: into_tier(given.feature_tier),
    }
}

/// Converts a patch for the log.
pub(super) fn into_patch(given: contract::ManifestPatch) -> domain::Patch {
    domain::Patch {
        name: given.name.as_deref().map(names::composed),
        description: given.description,
        tech_stack: given.tech_stack,
        relations: given.relations.map(|list| convert_all(list, into_relation)),
        repository_url: given.repository_url,
        local_path: given.local_path,
        endpoints: given.endpoints.map(|list| convert_all(list, into_endpoint)),
        api_spec: given.api_spec.map(|list| convert_all(list, into_operation)),
        billing: given.billing.map(into_billing),
        last_updated: given.last_updated,
        api_dependencies: given.api_dependencies,
        gateway_compatibility: given.gateway_compatibility,
        api_versions: given.api_versions,
        feature_tier: into_tier(given.feature_tier),
    }
}

/// Converts a manifest of the log to the contract's type.
pub fn from_command(stored: domain::Manifest) -> contract::Manifest {
    contract::Manifest {
        id: stored.id,
        name: stored.name,
        description: stored.description,
        tech_stack: stored.tech_stack,
        relations: convert_all(stored.relations, |relation| contract::Relation {
            target_id: relation.target,
            kind: from_relation_kind(relation.kind),
        }),
        repository_url: stored.repository_url,
        local_path: stored.local_path,
        endpoints: convert_all(stored.endpoints, |domain::Endpoint { name, url, description }| {
            contract::Endpoint { name, url, description }
        }),
        api_spec: convert_all(stored.api_spec, |domain::Operation { method, path, summary }| {
            contract::Operation { method, path, summary }
        }),
        billing: stored
            .billing
            .map(|domain::Billing { plain, price }| contract::Billing { plain, price }),
        last_updated: stored.last_updated,
        api_dependencies: stored.api_dependencies,
        gateway_compatibility: stored.gateway_compatibility,
        api_versions: stored.api_versions,
        feature_tier: match stored.feature_tier {
            domain::FeatureTier::Unspecified => None,
            domain::FeatureTier::Standard => Some(contract::FeatureTier::Standard),
            domain::FeatureTier::Advanced => Some(contract::FeatureTier::Advanced),
            domain::FeatureTier::Team => Some(contract::FeatureTier::Team),
        },
    }
}

/// Converts the kind of a relation to the contract's type.
pub(super) fn from_relation_kind(kind: domain::RelationKind) -> contract::RelationKind {
    match kind {
        domain::RelationKind::Dependency => contract::RelationKind::Dependency,
        domain::RelationKind::Parent => contract::RelationKind::Parent,
        domain::RelationKind::Child => contract::RelationKind::Child,
        domain::RelationKind::Related => contract::RelationKind::Related,
    }
}

fn convert_all<T, U>(list: Vec<T>, convert: impl FnMut(T) -> U) -> Vec<U> {
    list.into_iter().map(convert).collect()
}

fn into_relation(given: contract::Relation) -> domain::Relation {
    let kind = match given.kind {
        contract::RelationKind::Dependency => domain::RelationKind::Dependency,
        contract::RelationKind::Parent => domain::RelationKind::Parent,
        contract::RelationKind::Child => domain::RelationKind::Child,
        contract::RelationKind::Related => domain::RelationKind::Related,
    };
    domain::Relation { target: given.target_id, kind }
}

fn into_endpoint(given: contract::Endpoint) -> domain::Endpoint {
    let contract::Endpoint { name, url, description } = given;
    domain::Endpoint { name, url, description }
}

fn into_operation(given: contract::Operation) -> domain::Operation {
    let contract::Operation { method, path, summary } = given;
    domain::Operation { method, path, summary }
}

fn into_billing(given: contract::Billing) -> domain::Billing {
    let contract::Billing { plain, price } = given;
    domain::Billing { plain, price }
}

fn into_tier(given: Option<contract::FeatureTier>) -> domain::FeatureTier {
    match given {
        None => domain::FeatureTier::Unspecified,
        Some(contract::FeatureTier::Standard) => domain::FeatureTier::Standard,
        Some(contract::FeatureTier::Advanced) => domain::FeatureTier::Advanced,
        Some(contract::FeatureTier::Team) => domain::FeatureTier::Team,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn manifest_round_trips() {
        let mut whole = nexus_contract::testing::manifest();
        let again = |given: &serde_json::Value| {
            let given: contract::Manifest = serde_json::from_value(given.clone()).unwrap();
            serde_json::to_value(from_command(into_command(given))).unwrap()
        };
        assert_eq!(again(&whole), whole);
        for kind in ["dependency", "parent", "child", "related"] {
            whole["relations"] = json!([{"targetId": "lib_money", "type": kind}]);
            assert_eq!(again(&whole), whole);
        }
        for tier in ["standard", "advanced", "team"] {
            whole["feature_tier"] = tier.into();
            assert_eq!(again(&whole), whole);
        }
        // Optional fields stay absent. Empty lists and maps stay, and stay empty.
        for field in ["billing", "lastUpdated", "gatewayCompatibility", "feature_tier"] {
            whole.as_object_mut().unwrap().remove(field);
        }
        whole["apiDependencies"] = json!({});
        whole["api_versions"] = json!({});
        assert_eq!(again(&whole), whole);
        for field in ["apiDependencies", "api_versions"] {
            whole.as_object_mut().unwrap().remove(field);
        }
        assert_eq!(again(&whole), whole);
    }

    #[test]
    fn patch_converts_like_a_manifest() {
        let whole = nexus_contract::testing::manifest();
        let manifest: contract::Manifest = serde_json::from_value(whole.clone()).unwrap();
        let manifest = into_command(manifest);
        let mut fields = whole.as_object().unwrap().clone();
        fields.remove("id");
        let patch = |fields: &serde_json::Map<_, _>| {
            into_patch(serde_json::from_value(fields.clone().into()).unwrap())
        };
        let expected = domain::Patch {
            name: Some(manifest.name),
            description: Some(manifest.description),
            tech_stack: Some(manifest.tech_stack),
            relations: Some(manifest.relations),
            repository_url: Some(manifest.repository_url),
            local_path: Some(manifest.local_path),
            endpoints: Some(manifest.endpoints),
            api_spec: Some(manifest.api_spec),
            billing: manifest.billing,
            last_updated: manifest.last_updated,
            api_dependencies: manifest.api_dependencies,
            gateway_compatibility: manifest.gateway_compatibility,
            api_versions: manifest.api_versions,
            feature_tier: manifest.feature_tier,
        };
        assert_eq!(patch(&fields), expected);
        assert_eq!(patch(&serde_json::Map::new()), domain::Patch::default());
    }
}
