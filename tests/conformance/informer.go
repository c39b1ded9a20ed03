// A client-go informer for the config maps of one namespace.  It prints a line for each list that
// it begins and for each change that it sees.  Usage: informer KUBECONFIG NAMESPACE
package main

import (
	"context"
	"fmt"
	"os"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

func main() {
	config, err := clientcmd.BuildConfigFromFlags("", os.Args[1])
	if err != nil {
		panic(err)
	}
	maps := client.NewForConfigOrDie(config).ConfigMaps(os.Args[2])
	source := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options meta.ListOptions) (runtime.Object, error) {
			fmt.Println("list paged")
			return maps.List(ctx, options)
		},
		WatchFuncWithContext: func(ctx context.Context, options meta.ListOptions) (watch.Interface, error) {
			if options.SendInitialEvents != nil && *options.SendInitialEvents {
				fmt.Println("list streaming")
			}
			return maps.Watch(ctx, options)
		},
	}
	set := func(object any) {
		fmt.Println("set", object.(*core.ConfigMap).Name, object.(*core.ConfigMap).ResourceVersion)
	}
	informer := cache.NewSharedInformer(source, &core.ConfigMap{}, 0)
	informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    set,
		UpdateFunc: func(_, object any) { set(object) },
		DeleteFunc: func(object any) {
			name, _ := cache.DeletionHandlingObjectToName(object)
			fmt.Println("delete", name.Name)
		},
	})
	informer.RunWithContext(context.Background())
}
