"""The gateway and PyJWT judge the same valid and altered tokens, of all algorithms.

The seed, which JWT_SEED replaces, chooses claims and alterations. Keys are new in each run, so a
failure prints the public key with the token.
"""

import base64
import collections
import json
import os
import random
import string
import time

import jwt
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from harness import MODERN, Case, command
from test_jwt import AUDIENCE, ISSUER, KEYS, OTHER, RSA, encoded, given

SEED = int(os.environ.get("JWT_SEED", "1"))
PRIVATE = KEYS | {"RS384": RSA, "RS512": OTHER, "PS256": RSA, "PS512": RSA}
PRIVATE["ES384"] = ec.generate_private_key(ec.SECP384R1())


def decoded(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")


def jwk(algorithm: str) -> dict:
    key = PRIVATE[algorithm].public_key()
    members = jwt.get_algorithm_by_name(algorithm).to_jwk(key, as_dict=True)
    return members | {"kid": algorithm, "alg": algorithm}


def sign(algorithm: str, claims: dict, kid: str | None = None) -> str:
    payload = json.dumps(given(claims), ensure_ascii=False).encode()
    return jwt.api_jws.encode(payload, PRIVATE[algorithm], algorithm, {"kid": kid or algorithm})


def valid_claims(rng: random.Random) -> dict:
    now = int(time.time())
    return {
        "iss": ISSUER,
        "sub": rng.choice(["ada", "José", '"\\']),
        "aud": rng.choice([AUDIENCE, [AUDIENCE], ["other", AUDIENCE]]),
        "exp": now + rng.choice([86_400, 86_400.5, 10**12]),
        "nbf": rng.choice([None, 0, now - 5]),
        "more": rng.choice([None, "x" * rng.randrange(2_000), {"aud": [1, None, {"exp": 0}]}]),
    }


def variants(algorithm: str, rng: random.Random) -> list[str]:
    """A valid token, followed by altered ones."""
    claims = valid_claims(rng)
    token = sign(algorithm, claims)
    parts = token.split(".")
    changes = [("aud", []), ("aud", None), ("aud", AUDIENCE[:-1]), ("aud", [7]), ("iss", None)]
    changes += [("iss", ISSUER.upper()), ("exp", 1), ("exp", None), ("nbf", 10**11), ("sub", 7)]
    found = [token, sign(algorithm, claims | dict([rng.choice(changes)]))]
    found.append(sign(rng.choice(sorted(PRIVATE)), claims, kid=algorithm))
    for index, part in enumerate(parts):
        data = bytearray(decoded(part))
        data[rng.randrange(len(data))] ^= 1 << rng.randrange(8)
        found.append(".".join([*parts[:index], encoded(data), *parts[index + 1 :]]))
    signature = decoded(parts[2])
    others = [signature[1:], signature[:-1], b"\0" + signature, signature + b"\0"]
    others += [bytes(len(signature)), b"\xff" * len(signature), b""]
    found.append(f"{parts[0]}.{parts[1]}.{encoded(rng.choice(others))}")
    # Not the last letter, whose spare bits a decoder may ignore or refuse (RFC 4648, 3.5).
    at = rng.randrange(len(token) - 1)
    return [*found, token[:at] + rng.choice(string.ascii_letters + "-_.") + token[at + 1 :]]


def pyjwt_accepts(token: str, algorithm: str) -> bool:
    key = PRIVATE[algorithm].public_key()
    options = {"require": ["exp", "sub"]}
    try:
        jwt.decode(token, key, [algorithm], options, audience=AUDIENCE, issuer=ISSUER, leeway=60)
    except jwt.InvalidTokenError:
        return False
    # OpenSSL takes a PSS signature without its leading zero, which RFC 8017, 8.1.2, forbids.
    return algorithm[0] != "P" or len(decoded(token.split(".")[2])) == key.key_size // 8


class PyJWT(Case):
    def options(self, keys: list[dict]) -> list[str]:
        file = ["--jwks", self.write("jwks.json", {"keys": keys})]
        return [*command("modern"), *file, "--jwt-issuer", ISSUER, "--jwt-audience", AUDIENCE]

    def accepts(self, token: str) -> bool:
        status = self.served.client(MODERN, token).send("server/discover").status
        self.assertIn(status, [200, 401])
        return status == 200

    def test_both_accept_the_same_tokens(self) -> None:
        self.served = self.gateway(*self.options([jwk(name) for name in PRIVATE]))
        rng = random.Random(SEED)
        self.assertEqual(len(PRIVATE), 10)
        for algorithm in PRIVATE:
            counts = collections.Counter()
            key = jwk(algorithm)
            for token in [one for _ in range(10) for one in variants(algorithm, rng)]:
                expected = pyjwt_accepts(token, algorithm)
                self.assertEqual(self.accepts(token), expected, f"seed {SEED}: {token} {key}")
                counts[expected] += 1
            self.assertTrue(counts[True] >= 10 and counts[False] >= 50, counts)

    def test_a_salt_is_as_long_as_the_digest(self) -> None:
        self.served = self.gateway(*self.options([jwk("PS256")]))
        text = sign("PS256", valid_claims(random.Random(SEED))).rpartition(".")[0]
        for length in [0, 32, 64]:
            scheme = padding.PSS(padding.MGF1(hashes.SHA256()), length)
            token = f"{text}.{encoded(RSA.sign(text.encode(), scheme, hashes.SHA256()))}"
            verdicts = [self.accepts(token), pyjwt_accepts(token, "PS256")]
            self.assertEqual(verdicts, [length == 32] * 2)

    def test_keys_as_issuers_write_them(self) -> None:
        """With padding, the standard alphabet, leading zeros, and members of any type."""
        keys = [jwk(name) | {"x5c": 7, "use": None, "key_ops": [1, "verify"]} for name in PRIVATE]
        for key in keys:
            for member in key.keys() & set("nexy"):
                zero = b"\0" if key["kty"] == "RSA" else b""
                key[member] = base64.b64encode(zero + decoded(key[member])).decode()
        odd = rsa.generate_private_key(3, 2056)
        keys.append(jwt.algorithms.RSAAlgorithm.to_jwk(odd.public_key(), as_dict=True))
        self.served = self.gateway(*self.options(keys))
        claims = given(valid_claims(random.Random(SEED)))
        for token in [*(sign(name, claims) for name in PRIVATE), jwt.encode(claims, odd, "RS256")]:
            self.assertTrue(self.accepts(token), token)

    def test_coordinates_without_leading_zeros(self) -> None:
        # Both coordinates of this key fit 65 bytes.
        private = ec.derive_private_key(2, ec.SECP521R1())
        point = private.public_key().public_numbers()
        key = {name: encoded(getattr(point, name).to_bytes(65, "big")) for name in "xy"}
        self.served = self.gateway(*self.options([jwk("ES512") | key]))
        claims = given(valid_claims(random.Random(SEED)))
        self.assertTrue(self.accepts(jwt.encode(claims, private, "ES512")))

    def test_weak_rsa_keys_are_refused(self) -> None:
        good = jwk("RS256")
        modulus = decoded(good["n"])
        changes = [{"n": encoded(b"\x7f" + modulus[1:])}, {"n": encoded(modulus[:-1] + b"\2")}]
        changes += [{"e": encoded(bytes([exponent]))} for exponent in [0, 1, 2]]
        for change in changes:
            with self.subTest(change):
                self.assertIn("no valid public key", self.check(*self.options([good | change]))[1])
