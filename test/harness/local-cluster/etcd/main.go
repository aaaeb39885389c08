// Command etcd accompanies the prebuilt Kubernetes. conda-forge's etcd is older than the API server's watch cache needs.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() { etcdmain.Main(os.Args) }
