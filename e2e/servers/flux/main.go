// flux-apply applies the manifest on its standard input as Flux's kustomize-controller does: with Flux's library
// for server-side apply, the controller's field manager and labels, and its cleanup of what kubectl has written.
//
//	flux-apply KUBECONFIG <MANIFEST
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/utils"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const controller = "kustomize-controller"

var cleanup = ssa.ApplyCleanupOptions{
	Annotations: []string{
		"kubectl.kubernetes.io/last-applied-configuration",
		"kustomize.toolkit.fluxcd.io/checksum",
		"fluxcd.io/sync-checksum",
	},
	Labels: []string{"fluxcd.io/sync-gc-mark"},
	// A name stands for all managers that begin with it.
	FieldManagers: []ssa.FieldManager{
		{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationApply},
		{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationUpdate},
		{Name: "before-first-apply", OperationType: metav1.ManagedFieldsOperationUpdate},
		{Name: controller, OperationType: metav1.ManagedFieldsOperationUpdate},
	},
}

func main() {
	if err := apply(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func apply(arguments []string) error {
	if len(arguments) != 1 || arguments[0] == "" {
		return errors.New("usage: flux-apply KUBECONFIG <MANIFEST")
	}
	config, err := clientcmd.BuildConfigFromFlags("", arguments[0])
	if err != nil {
		return err
	}
	kubernetes, err := client.New(config, client.Options{})
	if err != nil {
		return err
	}
	objects, err := utils.ReadObjects(os.Stdin)
	if err != nil {
		return err
	}
	manager := ssa.NewResourceManager(kubernetes, nil, ssa.Owner{Field: controller, Group: "kustomize.toolkit.fluxcd.io"})
	manager.SetOwnerLabels(objects, "ledgers", "flux-system")
	options := ssa.DefaultApplyOptions()
	options.Cleanup = cleanup
	changes, err := manager.ApplyAll(context.Background(), objects, options)
	if err != nil {
		return err
	}
	fmt.Println(changes)
	return nil
}
