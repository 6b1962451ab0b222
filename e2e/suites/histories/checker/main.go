// Command checker reads a history, one JSON operation a line, and prints Porcupine's verdict on each object as JSON:
// "Ok", "Illegal", or "Unknown" after a timeout. It draws each object that is not linearizable as HISTORY.OBJECT.html.
//
// Usage: checker HISTORY
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// The search is exponential in the worst case. A history of the suite takes less than a second.
const timeout = time.Minute

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: checker HISTORY")
	}
	if err := run(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func run(path string) error {
	objects, err := readObjects(path)
	if err != nil {
		return err
	}
	verdicts := map[string]porcupine.CheckResult{}
	for object, operations := range objects {
		verdict, details := porcupine.CheckOperationsVerbose(model, intervals(operations), timeout)
		verdicts[object] = verdict
		if verdict != porcupine.Ok {
			if err := porcupine.VisualizePath(model, details, path+"."+object+".html"); err != nil {
				return err
			}
		}
	}
	return json.NewEncoder(os.Stdout).Encode(verdicts)
}

func readObjects(path string) (map[string][]Operation, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	objects := map[string][]Operation{}
	for decoder := json.NewDecoder(file); ; {
		var operation Operation
		if err := decoder.Decode(&operation); err == io.EOF {
			return objects, nil
		} else if err != nil {
			return nil, err
		}
		if steps[operation.Name] == nil {
			return nil, fmt.Errorf("the model has no operation %q", operation.Name)
		}
		objects[operation.Object] = append(objects[operation.Object], operation)
	}
}
