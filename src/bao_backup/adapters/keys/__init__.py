"""Key files and cryptography: AES-GCM, unseal keys, key services, age keys and Ed25519 signing keys.

Each library is loaded only when it is used, and a missing extra is an ExtraMissingError that says what to
install. No key and no plaintext is ever in an error or a log. Start with `aes_gcm`.
"""
