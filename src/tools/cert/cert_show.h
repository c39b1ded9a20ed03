/* cert_show.h - prints the names and dates of certificates for `holdfast cert show`. */
#ifndef TOOLS_CERT_CERT_SHOW_H
#define TOOLS_CERT_CERT_SHOW_H

/* Prints the certificates in the file `what`, or those of the server if `what` is HOST:PORT.
 * Returns the exit status, which is 1 if a certificate has expired or is not valid yet. */
int cert_show(const char *what);

#endif
