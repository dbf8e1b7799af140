apiVersion: v2
name: mgrepl
description: A PostgreSQL cluster with synchronous multi-master replication
type: application
version: 1.7.0
appVersion: "1.7"
keywords: [postgresql, replication, multi-master]
