/*
 * host/os/user_files.h - which home directory libpq uses for mgrepl's own connections.
 *
 * libpq looks in $HOME for passwords, services and TLS files.  After setpriv, sudo -E or a process
 * supervisor, HOME can be that of another user.  libpq then misses the account's files, and refuses
 * TLS if it may not look for a client certificate, even if the server asks for none.
 */
#ifndef MG_HOST_USER_FILES_H
#define MG_HOST_USER_FILES_H

/*
 * Call this before connecting.  It changes the environment of this process and its later children:
 *
 *	- HOME becomes the account's home directory, unless this user owns it or can read one of
 *	  libpq's files there.  A readable root certificate is thus never dropped.
 *	- If the default client certificate or its key is inaccessible, none is sent.
 *
 * Files that an option, a service or a PG* variable names always take precedence.
 */
extern void mg_user_files_choose(void);

#endif							/* MG_HOST_USER_FILES_H */
