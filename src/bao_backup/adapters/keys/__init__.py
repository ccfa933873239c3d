"""Cryptography for opening backups: AES-GCM from a library, and the services that hold seal keys.

Each library is loaded only when it is used, and a missing extra is an ExtraMissingError that says what to
install. No key and no plain text is ever in an error or a log. Start with `aes_gcm`.
"""
