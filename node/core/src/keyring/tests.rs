//! Properties of encryption and of the key file.
