//! Splits a JSON Web Token (RFC 7519) into its segments. Nothing is decoded or verified here.

/// The three segments of a token, each in base64url.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JwtSegments<'a> {
    pub header: &'a str,
    pub claims: &'a str,
    pub signature: &'a str,
    /// The text that the signature covers: the header, a dot, and the claims.
    pub signed: &'a str,
}

impl<'a> JwtSegments<'a> {
    /// Returns `None` unless the token has exactly two dots.
    pub fn split(token: &'a str) -> Option<Self> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.').filter(|(_, claims)| !claims.contains('.'))?;
        Some(Self { header, claims, signature, signed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_has_three_segments() {
        let expected = JwtSegments { header: "a", claims: "b", signature: "", signed: "a.b" };
        assert_eq!(JwtSegments::split("a.b."), Some(expected));
        assert_eq!(["", "a.b", "a.b.c.d"].map(JwtSegments::split), [None; 3]);
    }
}
