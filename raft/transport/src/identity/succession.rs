//! Follows the cross-signatures from a known authority to the ones that have replaced it.
//!
//! The TLS library could do that, but it gives up after 100 signatures. It reaches that limit after
//! four replacements if the authorities share one name, as those of older clusters do.

use rustls::pki_types::CertificateDer;

use super::node::verifies;
use super::pin::parse;

/// The number of a member's certificates that are examined. A node presents at most twelve.
pub(crate) const CERTIFICATES_MAX: usize = 16;
/// The same for a joining machine, which also gets up to a hundred for old invites.
pub(crate) const JOIN_CERTIFICATES_MAX: usize = 128;

/// Returns the known authorities, and those among the first `limit` of `presented` that they have
/// certified, directly or through each other.
pub(crate) fn with_successors<'a>(
    known: &[CertificateDer<'a>],
    presented: &[CertificateDer<'a>],
    limit: usize,
) -> Vec<CertificateDer<'a>> {
    let mut trusted = known.to_vec();
    let mut rest: Vec<CertificateDer<'a>> = presented.iter().take(limit).cloned().collect();
    let mut examined = 0;
    while let Some(issuer) = trusted.get(examined).cloned() {
        trusted.extend(rest.extract_if(.., |link| certifies_authority(&issuer, link)));
        examined += 1;
    }
    trusted
}

/// Returns whether `link` is the certificate of an authority, signed with the key of `issuer`.
fn certifies_authority(issuer: &CertificateDer<'_>, link: &CertificateDer<'_>) -> bool {
    let (Ok(known), Ok(signed)) = (parse(issuer), parse(link)) else { return false };
    // Comparing the names saves a signature check for each pair of a long chain.
    let names_issuer = signed.issuer().as_raw() == known.subject().as_raw();
    signed.is_ca() && names_issuer && has_signed(issuer, link)
}

/// Returns whether a certificate is signed with the key of `issuer`.
#[must_use]
pub fn has_signed(issuer: &CertificateDer<'_>, certificate: &CertificateDer<'_>) -> bool {
    let (Ok(issuer), Ok(signed)) = (parse(issuer), parse(certificate)) else { return false };
    let key = issuer.tbs_certificate.subject_pki.raw;
    verifies(key, signed.tbs_certificate.as_ref(), &signed.signature_value.data)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;
    use crate::identity::{Authority, Fingerprint, NodeKey};

    const NOW: u64 = 1_780_000_000_000;

    fn authority() -> Authority {
        Authority::generate("c1", NOW).unwrap()
    }

    fn keys(certificates: &[CertificateDer<'_>]) -> Vec<Fingerprint> {
        certificates.iter().map(|it| Fingerprint::of_certificate(it).unwrap()).collect()
    }

    #[test]
    fn successors_are_found_in_any_order_but_predecessors_are_not() {
        let all: Vec<Authority> = (0..8).map(|_| authority()).collect();
        let link = |pair: &[Authority]| pair[0].certify_successor(&pair[1], NOW).unwrap();
        let mut links: Vec<_> = all.windows(2).map(link).collect();
        links.reverse();

        let trusted = with_successors(&[all[2].certificate().clone()], &links, CERTIFICATES_MAX);

        let expected: Vec<_> = all[2..].iter().map(Authority::fingerprint).collect();
        assert_eq!(keys(&trusted), expected);
    }

    #[test]
    fn neither_a_node_nor_a_stranger_becomes_an_authority() {
        let known = authority();
        let key = NodeKey::generate().unwrap().public_key();
        let node = known.issue(NodeId(3), "c1", &key, NOW).unwrap();
        let stranger = authority();
        let backwards = stranger.certify_successor(&known, NOW).unwrap();
        let presented = [node, stranger.certificate().clone(), backwards, vec![1, 2].into()];

        let trusted = with_successors(&[known.certificate().clone()], &presented, CERTIFICATES_MAX);

        assert_eq!(keys(&trusted), [known.fingerprint()]);
    }
}
