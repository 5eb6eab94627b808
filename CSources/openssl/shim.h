#include <openssl/bio.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/param_build.h>
#include <openssl/params.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

/* Macros that Swift does not see, as functions. */

static inline int aloft__ssl_only_1_3(SSL_CTX *context) {
  return SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 &&
         SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION) == 1;
}

/* What a memory BIO holds, where it lies. */
static inline long aloft__bio_contents(BIO *bio, char **start) {
  return BIO_get_mem_data(bio, start);
}

/* Writes may move on to another buffer of the same bytes, and take a part of them. */
static inline void aloft__ssl_modes(SSL_CTX *context) {
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE |
                                SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                SSL_MODE_RELEASE_BUFFERS);
}

static inline int aloft__ssl_versions(SSL_CTX *context, int least) {
  return SSL_CTX_set_min_proto_version(context, least) == 1 &&
         SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION) == 1;
}

/* A peer can't ask for handshakes within the connection (TLS 1.2). */
static inline void aloft__ssl_options(SSL_CTX *context) {
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
}

/* Servers keep no sessions: a client's ticket has all of it. Clients keep theirs by callback. */
static inline void aloft__ssl_sessions(SSL_CTX *context, int is_client) {
  SSL_CTX_set_session_cache_mode(context, is_client ? SSL_SESS_CACHE_CLIENT |
                                                          SSL_SESS_CACHE_NO_INTERNAL
                                                    : SSL_SESS_CACHE_OFF);
}

/* Sets the keys of a session ticket, of 32 bytes each: AES-256-CBC and HMAC-SHA-256. */
static inline int aloft__ssl_ticket_key(EVP_CIPHER_CTX *cipher, EVP_MAC_CTX *mac,
                                        const unsigned char *cipher_key,
                                        const unsigned char *mac_key,
                                        const unsigned char *vector, int encrypts) {
  char digest[] = "SHA256";
  OSSL_PARAM parameters[] = {
      OSSL_PARAM_construct_octet_string(OSSL_MAC_PARAM_KEY, (void *)mac_key, 32),
      OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, digest, 0),
      OSSL_PARAM_construct_end(),
  };
  return EVP_MAC_CTX_set_params(mac, parameters) == 1 &&
         EVP_CipherInit_ex(cipher, EVP_aes_256_cbc(), NULL, cipher_key, vector, encrypts) == 1;
}

/* The name that a client tells the server, so that this can choose its certificate. */
static inline int aloft__ssl_tell_name(SSL *ssl, const char *name) {
  return (int)SSL_set_tlsext_host_name(ssl, name);
}

/* Prints to whom a certificate was issued, as RFC 2253 has it. */
static inline int aloft__x509_subject(BIO *bio, X509 *certificate) {
  return X509_NAME_print_ex(bio, X509_get_subject_name(certificate), 0, XN_FLAG_RFC2253);
}

/* Has a server show a certificate, and what leads from it to an authority. */
static inline int aloft__ssl_use(SSL *ssl, X509 *certificate, EVP_PKEY *key, X509 **chain,
                                 int count) {
  STACK_OF(X509) *stack = sk_X509_new_null();
  int is_good = stack != NULL;
  for (int i = 0; is_good && i < count; i++) is_good = sk_X509_push(stack, chain[i]) > 0;
  is_good = is_good && SSL_use_cert_and_key(ssl, certificate, key, stack, 1) == 1;
  sk_X509_free(stack);
  return is_good;
}

static inline int aloft__ssl_add_chain(SSL_CTX *context, X509 *certificate) {
  return (int)SSL_CTX_add1_chain_cert(context, certificate);
}

/* Seconds until a certificate expires: negative afterwards, 0 if it doesn't say. */
static inline int64_t aloft__x509_seconds_left(const X509 *certificate) {
  int days, seconds;
  if (!ASN1_TIME_diff(&days, &seconds, NULL, X509_get0_notAfter(certificate))) return 0;
  return (int64_t)days * 86400 + seconds;
}

/* The same for the first of the peer's verified chain that does, and at most `most`. */
static inline int64_t aloft__ssl_chain_seconds_left(const SSL *ssl, int64_t most) {
  STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
  for (int i = 0; i < sk_X509_num(chain); i++) {
    int64_t left = aloft__x509_seconds_left(sk_X509_value(chain, i));
    if (left < most) most = left;
  }
  return most;
}

/* Of the ciphers for TLS 1.2 that the system allows, keeps those with forward secrecy (RFC 9325,
   4.1). If it allows no such one, they stay as they are. */
static inline int aloft__ssl_forward_secrecy(SSL_CTX *context) {
  STACK_OF(SSL_CIPHER) *all = SSL_CTX_get_ciphers(context);
  BIO *names = BIO_new(BIO_s_mem());
  int is_good = names != NULL, count = 0;
  for (int i = 0; is_good && i < sk_SSL_CIPHER_num(all); i++) {
    const SSL_CIPHER *cipher = sk_SSL_CIPHER_value(all, i);
    int exchange = SSL_CIPHER_get_kx_nid(cipher);
    if (exchange != NID_kx_ecdhe && exchange != NID_kx_dhe) continue;
    is_good = BIO_printf(names, "%s%s", count++ > 0 ? ":" : "", SSL_CIPHER_get_name(cipher)) > 0;
  }
  char *list;
  if (is_good && count > 0) {
    is_good = BIO_write(names, "", 1) == 1 && BIO_get_mem_data(names, &list) > 0 &&
              SSL_CTX_set_cipher_list(context, list) == 1;
  }
  BIO_free(names);
  return is_good;
}

/* A public key of a type, from the parameters in a builder; NULL if they are no key's. */
static inline EVP_PKEY *aloft__public_key(const char *type, OSSL_PARAM_BLD *builder) {
  EVP_PKEY *key = NULL;
  OSSL_PARAM *parameters = OSSL_PARAM_BLD_to_param(builder);
  EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
  if (parameters != NULL && context != NULL && EVP_PKEY_fromdata_init(context) == 1 &&
      EVP_PKEY_fromdata(context, &key, EVP_PKEY_PUBLIC_KEY, parameters) != 1) {
    EVP_PKEY_free(key);
    key = NULL;
  }
  EVP_PKEY_CTX_free(context);
  OSSL_PARAM_free(parameters);
  return key;
}

/* An RSA key from its modulus and exponent, which have their most significant bytes first. */
static inline EVP_PKEY *aloft__rsa_key(const unsigned char *modulus, int modulus_bytes,
                                       const unsigned char *exponent, int exponent_bytes) {
  BIGNUM *n = BN_bin2bn(modulus, modulus_bytes, NULL);
  BIGNUM *e = BN_bin2bn(exponent, exponent_bytes, NULL);
  OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
  int is_good = n != NULL && e != NULL && builder != NULL &&
                OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, n) == 1 &&
                OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, e) == 1;
  EVP_PKEY *key = is_good ? aloft__public_key("RSA", builder) : NULL;
  OSSL_PARAM_BLD_free(builder);
  BN_free(n);
  BN_free(e);
  return key;
}

/* An EC key from an encoded point, which must be on the curve. */
static inline EVP_PKEY *aloft__ec_key(const char *curve, const unsigned char *point, size_t bytes) {
  OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
  int is_good =
      builder != NULL &&
      OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME, curve, 0) == 1 &&
      OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY, point, bytes) == 1;
  EVP_PKEY *key = is_good ? aloft__public_key("EC", builder) : NULL;
  OSSL_PARAM_BLD_free(builder);
  return key;
}

/* EVP_DigestVerify for an ECDSA signature that has R and S side by side, of `half` bytes each. */
static inline int aloft__ecdsa_verify(EVP_MD_CTX *context, const unsigned char *signature, int half,
                                      const unsigned char *message, size_t bytes) {
  ECDSA_SIG *pair = ECDSA_SIG_new();
  BIGNUM *r = BN_bin2bn(signature, half, NULL), *s = BN_bin2bn(signature + half, half, NULL);
  unsigned char *der = NULL;
  int count = 0;
  if (pair != NULL && r != NULL && s != NULL && ECDSA_SIG_set0(pair, r, s) == 1) {
    r = s = NULL; /* They belong to the pair. */
    count = i2d_ECDSA_SIG(pair, &der);
  }
  int result = count > 0 ? EVP_DigestVerify(context, der, (size_t)count, message, bytes) : 0;
  OPENSSL_free(der);
  BN_free(r);
  BN_free(s);
  ECDSA_SIG_free(pair);
  return result;
}
