/*
 * host/net/endpoint.c - see endpoint.h.
 */
#include "host/net/endpoint.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

bool
mg_endpoint_parse(const char *address, mg_address_use use, mg_host_port *out)
{
	const char *host;
	const char *port;

	if (mg_address_trouble(address, strlen(address), use) != NULL)
		return false;
	strcpy(out->host, address);
	out->ipv6 = address[0] == '[';
	(void) mg_address_split(out->host, &host, &port);
	out->port = atoi(port);
	memmove(out->host, host, strlen(host) + 1);
	return true;
}

bool
mg_endpoint_resolve(mg_host_port *at)
{
	struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
	struct addrinfo *found;
	bool		ok;

	if (at->ipv6 || strcmp(at->host, "*") == 0)
		return true;
	if (getaddrinfo(at->host, NULL, &hints, &found) != 0)
	{
		/* IPv4 comes first, as it does for the nodes that connect to this name. */
		hints.ai_family = AF_INET6;
		if (getaddrinfo(at->host, NULL, &hints, &found) != 0)
			return false;
		at->ipv6 = true;
	}
	ok = getnameinfo(found->ai_addr, found->ai_addrlen, at->host, sizeof(at->host),
					 NULL, 0, NI_NUMERICHOST) == 0;
	freeaddrinfo(found);
	return ok;
}

void
mg_endpoint_format(const char *host, bool ipv6, int port, char endpoint[MG_ENDPOINT_BYTES_MAX])
{
	snprintf(endpoint, MG_ENDPOINT_BYTES_MAX, ipv6 ? "tcp://[%s]:%d" : "tcp://%s:%d", host, port);
}
