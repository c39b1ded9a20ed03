"""TLS contexts that keep to the system's lowest version of TLS."""

from __future__ import annotations

import ssl
import sys

_GET_MIN_PROTO_VERSION = 130  # SSL_CTRL_GET_MIN_PROTO_VERSION in openssl/ssl.h


def _system_minimum() -> int:
    """MinProtocol of openssl.cnf as OpenSSL's version number; 0 if it is not set or not known.

    Most builds of Python overwrite this setting with TLS 1.2 in each context that they create. So
    it is read from a context that is created directly in the OpenSSL that Python uses.
    """
    try:
        import ctypes

        openssl = ctypes.CDLL(getattr(sys.modules["_ssl"], "__file__", None))
        method, new = openssl.TLS_client_method, openssl.SSL_CTX_new
        control, free = openssl.SSL_CTX_ctrl, openssl.SSL_CTX_free
    except (ImportError, OSError, LookupError, AttributeError, TypeError):  # OpenSSL is hidden
        return 0
    method.restype = new.restype = ctypes.c_void_p
    control.restype = ctypes.c_long
    context = ctypes.c_void_p(new(ctypes.c_void_p(method())))
    if not context:
        return 0
    version: int = control(context, _GET_MIN_PROTO_VERSION, ctypes.c_long(0), None)
    free(context)
    return version


def new_context(cafile: str | None = None, cadata: str | None = None) -> ssl.SSLContext:
    """Verifies servers, and uses TLS 1.2 or the system's lowest version, whichever is higher."""
    context = ssl.create_default_context(cafile=cafile, cadata=cadata)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # an intermediate authority is a trust anchor too
    # Python 3.13 sets this, and so refuses authorities that nodes and the other clients accept.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    lowest = max(context.minimum_version, _system_minimum(), ssl.TLSVersion.TLSv1_2)
    context.minimum_version = ssl.TLSVersion(lowest)
    return context
